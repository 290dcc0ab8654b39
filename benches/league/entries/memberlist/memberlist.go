// Runs HashiCorp's memberlist as nodes of rumormill, without changes. Writes are user messages.
package main

import (
	"bytes"
	"encoding/binary"
	"io"
	"log"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

func main() {
	// The event delegate does not report suspicions.
	Lacks("suspected")
	Run(start, purpose)
}

// A member is also the delegate and the event delegate of its memberlist.
type member struct {
	*transport
	list   *memberlist.Memberlist
	writes memberlist.TransmitLimitedQueue
	known  sync.Map

	pushPullInterval time.Duration
}

func start(node *Node) Member {
	c := memberlist.DefaultLANConfig()
	m := &member{transport: newTransport(node)}
	c.Name, c.Transport, c.Delegate, c.Events = "n"+strconv.Itoa(node.ID), m.transport, m, m
	c.Logger = log.New(io.Discard, "", 0)
	Setting("gossip_interval", &c.GossipInterval)
	Setting("gossip_nodes", &c.GossipNodes)
	Setting("indirect_checks", &c.IndirectChecks)
	Setting("probe_interval", &c.ProbeInterval)
	Setting("probe_timeout", &c.ProbeTimeout)
	Setting("push_pull_interval", &c.PushPullInterval)
	Setting("retransmit_mult", &c.RetransmitMult)
	Setting("suspicion_mult", &c.SuspicionMult)
	Setting("udp_buffer_size", &c.UDPBufferSize)
	m.writes = memberlist.TransmitLimitedQueue{RetransmitMult: c.RetransmitMult, NumNodes: func() int { return m.list.NumMembers() }}
	m.pushPullInterval = c.PushPullInterval
	var err error
	if m.list, err = memberlist.Create(c); err != nil {
		panic(err)
	}
	return m
}

func (m *member) Join(seeds []string) error { _, err := m.list.Join(seeds); return err }
func (m *member) Leave()                    { m.list.Leave(5 * time.Second) }
func (m *member) Stop()                     { m.list.Shutdown() }
func (m *member) Booted(nodes int)          { m.settle(m.list, nodes, m.pushPullInterval) }

// The event delegate. The length of a node's metadata is its generation.

func (m *member) NodeMeta(int) []byte             { return make([]byte, m.Generation) }
func (m *member) NotifyJoin(n *memberlist.Node)   { m.Alive(NodeAt(n.Address()), len(n.Meta)) }
func (m *member) NotifyUpdate(n *memberlist.Node) { m.Alive(NodeAt(n.Address()), len(n.Meta)) }

// memberlist never sets n.State, so an application cannot tell a goodbye from a death.
func (m *member) NotifyLeave(n *memberlist.Node) { m.Dead(NodeAt(n.Address())) }

// The delegate. A write is a user message that begins with its writer and its count.

func (m *member) Put(count uint64, key string, value []byte) {
	id := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(nil, uint32(m.ID)), count)
	m.known.Store(string(id), true)
	m.writes.QueueBroadcast(write(string(id) + key + "=" + string(value)))
}
func (m *member) NotifyMsg(data []byte) {
	if _, isKnown := m.known.LoadOrStore(string(data[:12]), true); !isKnown {
		_, value, _ := bytes.Cut(data[12:], []byte("="))
		m.Received(int(binary.BigEndian.Uint32(data)), binary.BigEndian.Uint64(data[4:]), value)
		m.writes.QueueBroadcast(write(data))
	}
}
func (m *member) GetBroadcasts(overhead, limit int) [][]byte {
	return m.writes.GetBroadcasts(overhead, limit)
}
func (m *member) LocalState(bool) []byte        { return nil }
func (m *member) MergeRemoteState([]byte, bool) {}

type write string

func (write) Invalidates(memberlist.Broadcast) bool { return false }
func (w write) Message() []byte                     { return []byte(w) }
func (write) Finished()                             {}
func (write) UniqueBroadcast()                      {}
