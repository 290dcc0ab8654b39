// Prints memberlist and Serf test vectors, one per line: the uncompressed length and the wire bytes in
// hex.
package main

import (
	"fmt"
	"math/rand"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/serf/serf"
)

func main() {
	random := rand.New(rand.NewSource(1))
	show := func(vector memberlist.Vector) { fmt.Printf("%d %x\n", vector.PlainBytes, vector.Wire) }
	for range 940 {
		coordinate := func() []byte { return serf.VectorCoordinate(random) }
		user := func() []byte { return serf.VectorMessage(random) }
		show(memberlist.Datagram(random, coordinate, user))
	}
	for range 40 {
		show(memberlist.Stream(random))
	}
	for members := range 20 {
		// Use the same Serf state for the compressed and uncompressed encodings.
		seed := random.Int63()
		state := func(names []string) []byte { return serf.VectorState(rand.New(rand.NewSource(seed)), names) }
		show(memberlist.PushPull(random, 1+members*members/4, state))
	}
}
