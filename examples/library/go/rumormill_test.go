package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// silent is a Member that does nothing.
type silent struct{}

func (silent) Join([]string) error        { return nil }
func (silent) Booted(int)                 {}
func (silent) Leave()                     {}
func (silent) Put(uint64, string, []byte) {}
func (silent) Stop()                      {}

// twoNodes runs two nodes for the given duration on a zero-latency network.
func twoNodes(t *testing.T, duration time.Duration, run func(client, server *Node)) {
	t.Setenv("GODEBUG", "asynctimerchan=0")
	synctest.Test(t, func(*testing.T) {
		c := newCluster(func(*Node) Member { return silent{} }, func([]byte, bool) string { return "other" })
		c.startNode([]string{"start", "0", "0", "1", "join"})
		c.startNode([]string{"start", "1", "0", "1", "join"})
		run(c.nodes[0], c.nodes[1])
		for end := time.Now().Add(duration); time.Now().Before(end); {
			c.run(end)
			for c.said.Len() > 0 {
				// NODE TO NUMBER PURPOSE DATA becomes TO NODE NUMBER DATA. An empty answer has no data.
				line, _ := c.said.ReadString('\n')
				words := append(strings.Fields(line), "")
				c.obey([]string{words[0], words[2], words[1], words[3], words[5]})
				c.run(time.Now())
			}
		}
	})
}

func TestAConversationCanHaveManyMessages(t *testing.T) {
	var heard []string
	twoNodes(t, time.Minute, func(client, server *Node) {
		go func() {
			c, _ := server.Listener.Accept()
			fmt.Fprint(c, "welcome")
			for buffer := make([]byte, 100); ; {
				n, err := c.Read(buffer)
				if err == io.EOF {
					return
				}
				// The first response is immediate, and the second is delayed.
				fmt.Fprintf(c, "1 %s", buffer[:n])
				time.Sleep(time.Second)
				fmt.Fprintf(c, "2 %s", buffer[:n])
			}
		}()
		go func() {
			c, _ := client.Dial("tcp", Address(1).String())
			defer c.Close()
			for _, word := range []string{"a", "b"} {
				fmt.Fprint(c, word)
				for range 2 {
					buffer := make([]byte, 100)
					n, _ := c.Read(buffer)
					heard = append(heard, string(buffer[:n]))
				}
			}
		}()
	})
	if want := []string{"welcome1 a", "2 a", "1 b", "2 b"}; !slices.Equal(heard, want) {
		t.Errorf("heard %q, not %q", heard, want)
	}
}

func TestADeadlineEndsARead(t *testing.T) {
	var waited time.Duration
	twoNodes(t, time.Minute, func(client, _ *Node) {
		go func() {
			begin := time.Now()
			client.Socket.SetReadDeadline(begin.Add(7 * time.Second))
			client.Socket.ReadFrom(nil)
			waited = time.Since(begin)
		}()
	})
	if waited != 7*time.Second {
		t.Errorf("the read ended after %v, not 7s", waited)
	}
}
