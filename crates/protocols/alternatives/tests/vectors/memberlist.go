package memberlist

// generate.sh overlays this file onto package memberlist to reach its unexported types.

import (
	"fmt"
	"io"
	"log"
	"math/rand"
	"net"
	"time"
)

// A Vector is what memberlist puts on the wire, and how long it was before compression.
type Vector struct {
	PlainBytes int
	Wire       []byte
}

// captured is a fake transport and connection that records what is sent.
type captured struct {
	NodeAwareTransport
	net.Conn
	wire []byte
}

func (c *captured) WriteToAddress(bytes []byte, _ Address) (time.Time, error) {
	c.wire = append([]byte(nil), bytes...)
	return time.Now(), nil
}
func (c *captured) Write(bytes []byte) (int, error) {
	c.wire = append(c.wire, bytes...)
	return len(bytes), nil
}

func (c *captured) SetDeadline(time.Time) error { return nil }

type delegate struct{ state []byte }

func (d delegate) NodeMeta(int) []byte              { return nil }
func (d delegate) NotifyMsg([]byte)                 {}
func (d delegate) GetBroadcasts(int, int) [][]byte  { return nil }
func (d delegate) LocalState(bool) []byte           { return d.state }
func (d delegate) MergeRemoteState([]byte, bool)    {}

var versions = []uint8{1, 5, 2, 2, 5, 5}

func name(member int) string { return fmt.Sprintf("n%d", member) }

func ip(member int) net.IP {
	return net.IP{10, byte(member >> 16), byte(member >> 8), byte(member)}
}

// number returns a random number with a random bit length.
func number(random *rand.Rand) uint32 { return random.Uint32() >> random.Intn(32) }

func meta(random *rand.Rand) []byte {
	if random.Intn(4) > 0 {
		return []byte{0xff, 0x80}
	}
	return append([]byte("\xff\x81\xa4life\xa1"), byte('1'+random.Intn(9)))
}

func must(bytes interface{ Bytes() []byte }, err error) []byte {
	if err != nil {
		panic(err)
	}
	return bytes.Bytes()
}

// message encodes a random message of the given kind. coordinate and user are Serf payloads.
func message(random *rand.Rand, kind int, coordinate, user []byte) []byte {
	target, from := int(number(random)>>12), int(number(random)>>12)
	switch kind {
	case 0:
		return must(encode(pingMsg, &ping{number(random), name(target), ip(from), 7946, name(from)}))
	case 1:
		return must(encode(indirectPingMsg, &indirectPingReq{
			number(random), ip(target), 7946, name(target), true, ip(from), 7946, name(from),
		}))
	case 2:
		return must(encode(ackRespMsg, &ackResp{number(random), coordinate}))
	case 3:
		return must(encode(ackRespMsg, &ackResp{number(random), nil}))
	case 4:
		return must(encode(nackRespMsg, &nackResp{number(random)}))
	case 5:
		return must(encode(suspectMsg, &suspect{number(random), name(target), name(from)}))
	case 6:
		return must(encode(deadMsg, &dead{number(random), name(target), name(from)}))
	case 7:
		return must(encode(aliveMsg, &alive{
			number(random), name(target), ip(target), 7946, meta(random), versions,
		}))
	default:
		return append([]byte{byte(userMsg)}, user...)
	}
}

// Datagram returns a random single or compound datagram.
func Datagram(random *rand.Rand, coordinate, user func() []byte) Vector {
	sent := &captured{}
	m := &Memberlist{config: DefaultLANConfig(), transport: sent, logger: log.New(io.Discard, "", 0)}
	plain := message(random, random.Intn(12), coordinate(), user())
	if random.Intn(4) == 0 {
		messages := [][]byte{plain}
		for range 1 + random.Intn(8) {
			messages = append(messages, message(random, 5+random.Intn(5), nil, user()))
		}
		plain = makeCompoundMessage(messages).Bytes()
	}

	var to *Node
	checksum := 0
	if random.Intn(2) == 0 {
		to, checksum = &Node{PMax: 5}, 5
	}
	if err := m.rawSendMsgPacket(Address{Addr: "10.0.0.1:7946", Name: "n1"}, to, plain); err != nil {
		panic(err)
	}
	return Vector{len(plain) + checksum, sent.wire}
}

// Stream returns a random TCP ping or ack.
func Stream(random *rand.Rand) Vector {
	sent := &captured{}
	m := &Memberlist{config: DefaultLANConfig()}
	plain := message(random, 3*random.Intn(2), nil, nil)
	if err := m.rawSendMsgStream(sent, plain); err != nil {
		panic(err)
	}
	return Vector{len(plain), sent.wire}
}

// PushPull returns a random push/pull. serf builds the user state from the member names.
func PushPull(random *rand.Rand, members int, serf func(names []string) []byte) Vector {
	names := make([]string, members)
	nodes := make([]*nodeState, members)
	for i, member := range random.Perm(members) {
		names[i] = name(member)
		nodes[i] = &nodeState{
			Node: Node{
				Name: name(member), Addr: ip(member), Port: 7946, Meta: meta(random),
				PMin: 1, PMax: 5, PCur: 2, DMin: 2, DMax: 5, DCur: 5,
			},
			Incarnation: number(random) >> 8,
			State:       NodeStateType(max(0, random.Intn(8)-4)),
		}
	}

	var wires [2][]byte
	for compressed := range wires {
		sent, config := &captured{}, DefaultLANConfig()
		config.EnableCompression, config.Delegate = compressed == 1, delegate{serf(names)}
		m := &Memberlist{config: config, nodes: nodes}
		if err := m.sendLocalState(sent, random.Intn(2) == 0); err != nil {
			panic(err)
		}
		wires[compressed] = sent.wire
	}
	return Vector{len(wires[0]), wires[1]}
}

// Alone returns an alive message, a write and a push/pull for an application without Serf or metadata.
func Alone(members int, write, state []byte) []Vector {
	versions := []uint8{1, 5, 2, 0, 0, 0}
	m := &Memberlist{config: DefaultLANConfig()}
	for member := range members {
		node := Node{Name: name(member), Addr: ip(member), Port: 7946, Meta: []byte{}, PMin: 1, PMax: 5, PCur: 2}
		m.nodes = append(m.nodes, &nodeState{Node: node, Incarnation: uint32(member)})
	}

	vectors := []Vector{}
	for _, plain := range [][]byte{
		must(encode(aliveMsg, &alive{3, name(7), ip(7), 7946, []byte{}, versions})),
		append([]byte{byte(userMsg)}, write...),
	} {
		sent := &captured{}
		m.transport = sent
		if err := m.rawSendMsgPacket(Address{Addr: "10.0.0.1:7946", Name: "n1"}, nil, plain); err != nil {
			panic(err)
		}
		vectors = append(vectors, Vector{len(plain), sent.wire})
	}

	var wires [2][]byte
	for compressed := range wires {
		sent := &captured{}
		m.config.EnableCompression, m.config.Delegate = compressed == 1, delegate{state}
		if err := m.sendLocalState(sent, true); err != nil {
			panic(err)
		}
		wires[compressed] = sent.wire
	}
	return append(vectors, Vector{len(wires[0]), wires[1]})
}
