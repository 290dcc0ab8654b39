// Runs HashiCorp's Serf as nodes of rumormill, without changes. Writes are user events.
package main

import (
	"bytes"
	"encoding/binary"
	"io"
	"reflect"
	"strconv"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/serf/serf"
)

func main() {
	// Serf does not report suspicions.
	Lacks("suspected")
	Run(start, purpose)
}

type member struct {
	*transport
	serf   *serf.Serf
	config *memberlist.Config
}

func start(node *Node) Member {
	m := &member{transport: newTransport(node), config: memberlist.DefaultLANConfig()}
	events := make(chan serf.Event, 1024)
	c := serf.DefaultConfig()
	c.NodeName, c.Tags, c.EventCh = "n"+strconv.Itoa(node.ID), map[string]string{"generation": strconv.Itoa(node.Generation)}, events
	c.LogOutput, c.MemberlistConfig = io.Discard, m.config
	m.config.LogOutput, m.config.Transport = io.Discard, m.transport
	Setting("gossip_interval", &m.config.GossipInterval)
	Setting("gossip_nodes", &m.config.GossipNodes)
	Setting("probe_interval", &m.config.ProbeInterval)
	Setting("probe_timeout", &m.config.ProbeTimeout)
	Setting("push_pull_interval", &m.config.PushPullInterval)
	Setting("retransmit_mult", &m.config.RetransmitMult)
	Setting("suspicion_mult", &m.config.SuspicionMult)
	Setting("udp_buffer_size", &m.config.UDPBufferSize)
	Setting("disable_coordinates", &c.DisableCoordinates)
	Setting("user_event_size_limit", &c.UserEventSizeLimit)
	go m.watch(events)
	var err error
	if m.serf, err = serf.Create(c); err != nil {
		panic(err)
	}
	return m
}

func (m *member) Join(seeds []string) error { _, err := m.serf.Join(seeds, true); return err }
func (m *member) Leave()                    { m.serf.Leave() }
func (m *member) Stop()                     { m.serf.Shutdown() }

// Booted also drops Serf's own news about the boot. Both queues are private fields.
func (m *member) Booted(nodes int) {
	fields := reflect.ValueOf(m.serf).Elem()
	(*memberlist.TransmitLimitedQueue)(fields.FieldByName("broadcasts").UnsafePointer()).Reset()
	m.settle((*memberlist.Memberlist)(fields.FieldByName("memberlist").UnsafePointer()), nodes, m.config.PushPullInterval)
}

// Put sends a user event that begins with its writer and its count.
func (m *member) Put(count uint64, key string, value []byte) {
	id := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(nil, uint32(m.ID)), count)
	if err := m.serf.UserEvent("write", append(append(id, key+"="...), value...), false); err != nil {
		fail("Serf refuses a write: %v", err)
	}
}

func (m *member) watch(events chan serf.Event) {
	for event := range events {
		switch event := event.(type) {
		case serf.UserEvent:
			if writer := int(binary.BigEndian.Uint32(event.Payload)); writer != m.ID {
				_, value, _ := bytes.Cut(event.Payload[12:], []byte("="))
				m.Received(writer, binary.BigEndian.Uint64(event.Payload[4:]), value)
			}
		case serf.MemberEvent:
			for _, other := range event.Members {
				m.report(event.Type, other)
			}
		}
	}
}

func (m *member) report(event serf.EventType, other serf.Member) {
	id := NodeAt(other.Addr.String() + ":0")
	switch event {
	case serf.EventMemberJoin, serf.EventMemberUpdate:
		generation, _ := strconv.Atoi(other.Tags["generation"])
		m.Alive(id, generation)
	case serf.EventMemberLeave:
		m.Left(id)
	case serf.EventMemberFailed:
		m.Dead(id)
	}
}
