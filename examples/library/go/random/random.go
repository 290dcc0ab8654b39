package runtime

import (
	"math/bits"
	_ "unsafe"
)

// The generator's state, which the main package initializes from rumormill's seed.
//
//go:linkname runtimeRandom
var runtimeRandom uint64 = 1

// nodesRand generates the nodes' random numbers, using the same algorithm as cheaprand.
//
//go:nosplit
func nodesRand() uint64 {
	runtimeRandom += 0xa0761d6478bd642f
	hi, lo := bits.Mul64(runtimeRandom, runtimeRandom^0xe7037ed1a0b428db)
	return hi ^ lo
}
