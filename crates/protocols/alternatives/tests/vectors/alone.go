// Prints test vectors for memberlist without Serf, in the same format as main.go.
package main

import (
	"fmt"
	"strings"

	"github.com/hashicorp/memberlist"
)

// field encodes a length-delimited protobuf field of fewer than 128 bytes.
func field(number byte, content string) string {
	return string([]byte{number<<3 | 2, byte(len(content))}) + content
}

func main() {
	// Alertmanager's messages Part and FullState (cluster/clusterpb/cluster.proto).
	write := field(1, "17.4.key") + field(2, strings.Repeat("value ", 9))
	for _, state := range []string{"", field(1, write)} {
		for _, vector := range memberlist.Alone(20, []byte(write), []byte(state)) {
			fmt.Printf("%d %x\n", vector.PlainBytes, vector.Wire)
		}
	}
}
