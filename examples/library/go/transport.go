// A transport for HashiCorp's memberlist and the libraries built on it. Copy this file next to rumormill.go.
package main

import (
	"errors"
	"math"
	"math/rand"
	"net"
	"reflect"
	"time"

	"github.com/hashicorp/memberlist"
)

type transport struct {
	*Node
	packets chan *memberlist.Packet
	streams chan net.Conn
}

func newTransport(node *Node) *transport {
	t := &transport{Node: node, packets: make(chan *memberlist.Packet), streams: make(chan net.Conn)}
	go t.receive()
	go t.accept()
	return t
}

func (t *transport) receive() {
	buffer := make([]byte, 1<<16)
	for n, from, err := t.Socket.ReadFrom(buffer); err == nil; n, from, err = t.Socket.ReadFrom(buffer) {
		t.packets <- &memberlist.Packet{Buf: append([]byte(nil), buffer[:n]...), From: from, Timestamp: time.Now()}
	}
}
func (t *transport) accept() {
	for stream, err := t.Listener.Accept(); err == nil; stream, err = t.Listener.Accept() {
		t.streams <- stream
	}
}
func (t *transport) PacketCh() <-chan *memberlist.Packet { return t.packets }
func (t *transport) StreamCh() <-chan net.Conn           { return t.streams }
func (t *transport) Shutdown() error                     { t.Listener.Close(); return t.Socket.Close() }
func (t *transport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return Address(t.ID).IP, Address(t.ID).Port, nil
}
func (t *transport) WriteTo(data []byte, to string) (time.Time, error) {
	// A paused process wouldn't have started this probe, which has timed out by now. Returning an error
	// cancels it without raising a suspicion.
	if t.WaitOutPause() {
		return time.Now(), errors.New("the node was paused")
	}
	_, err := t.Socket.WriteTo(data, Address(NodeAt(to)))
	return time.Now(), err
}
func (t *transport) DialTimeout(to string, _ time.Duration) (net.Conn, error) {
	return t.Dial("tcp", to)
}

// settle puts a freshly booted memberlist into steady state. It discards the broadcasts queued during the
// boot (an unexported field), and schedules one push/pull at a random offset, because memberlist itself waits
// a full interval before the first.
func (t *transport) settle(list *memberlist.Memberlist, nodes int, interval time.Duration) {
	queue := reflect.ValueOf(list).Elem().FieldByName("broadcasts").UnsafePointer()
	(*memberlist.TransmitLimitedQueue)(queue).Reset()
	if nodes > 1 {
		// The interval doubles at 33 nodes and triples at 65.
		every := float64(interval) * (1 + max(0, math.Ceil(math.Log2(float64(nodes)/32))))
		partner := Address((t.ID + 1 + rand.Intn(nodes-1)) % nodes).String()
		time.AfterFunc(time.Duration(rand.Float64()*every), func() { list.Join([]string{partner}) })
	}
}

// purpose classifies data by its first message type. Connections carry full-state syncs.
func purpose(data []byte, isPacket bool) string {
	if data[0] == 12 { // A checksum.
		data = data[5:]
	}
	if data[0] == 7 { // A compound message.
		data = data[2+2*int(data[1]):]
	}
	name, isKnown := map[byte]string{0: "probe", 1: "indirect", 2: "ack", 11: "ack"}[data[0]]
	if isKnown {
		return name
	} else if isPacket {
		return "updates"
	}
	return "members"
}
