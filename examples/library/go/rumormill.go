// An adapter that runs an unmodified Go library under rumormill, in virtual time. Copy this file next to your
// main file. Requires Go 1.27.
//
//	func main() { Run(start, nil) }
//
//	// Starts a node. It uses node.Socket, node.Listener and node.Dial instead of package net.
//	func start(node *Node) Member { ... }
//
// All nodes share one process. The clock is frozen while any goroutine runs, and jumps to the next timer once
// all are blocked. Goroutines may therefore block on channels, timers and this file's connections, but not on
// files or real sockets.
package main

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand"
	"net"
	"os"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	_ "unsafe" // For go:linkname.
)

// A Member connects a node of your library to rumormill.
type Member interface {
	// Join contacts the seeds and may block until they respond. It is retried one second after an error.
	Join(seeds []string) error
	// Booted is called after a warm boot, once all initial nodes have joined. By then, the node must know
	// members 0 to nodes-1. Connections work during the boot, but packets cannot be sent.
	Booted(nodes int)
	// Leave leaves the cluster gracefully.
	Leave()
	// Put writes a value. When it arrives, each peer calls Received with this node's ID, count and value.
	Put(count uint64, key string, value []byte)
	// Stop terminates a crashed node's goroutines. The node can no longer send.
	Stop()
}

// A Node provides one node's network access and reports its events to rumormill.
type Node struct {
	ID int
	// Generation increases with each restart.
	Generation int
	Socket     net.PacketConn
	Listener   net.Listener

	cluster             *cluster
	member              Member
	packets             *mailbox[packet]
	accepted            *mailbox[net.Conn]
	isPaused, isStopped bool
}

// Run serves nodes until rumormill exits. start creates a node and must not block on other nodes. The
// optional purpose function classifies packets and stream data for the bandwidth breakdown, with labels such
// as probe, ack, indirect, updates, delta, full-state, heartbeat and other.
func Run(start func(*Node) Member, purpose func(data []byte, isPacket bool) string) {
	if purpose == nil {
		purpose = func([]byte, bool) string { return "other" }
	}
	// synctest requires the first setting. The second lets us seed math/rand from the scenario.
	os.Setenv("GODEBUG", "asynctimerchan=0,randseednop=0")
	// With more threads, goroutines that wake at the same virtual time would run in arbitrary order.
	runtime.GOMAXPROCS(1)
	// Garbage collection reorders goroutines, so we trigger it ourselves at deterministic points.
	debug.SetGCPercent(-1)
	if runtimeRandom == 0 {
		Lacks("repeatability")
	}
	output := os.Stdout
	os.Stdout = os.Stderr
	serve := func(t *testing.T) {
		synctest.Test(t, func(*testing.T) {
			newCluster(start, purpose).serve(os.Stdin, output)
			// Exit directly, because the nodes' goroutines are still blocked.
			os.Exit(0)
		})
	}
	testing.Main(func(string, string) (bool, error) { return true, nil }, []testing.InternalTest{{Name: "library", F: serve}}, nil, nil)
}

// The Go runtime's random state. It is 0 unless this program was built with build.sh.
//
//go:linkname runtimeRandom runtime.runtimeRandom
var runtimeRandom uint64

// Lacks declares that nodes never call Suspected ("suspected") or don't support writes ("received"), so that
// results omit those metrics instead of showing 0. Call it before Run.
func Lacks(word string) { fmt.Println("lacks", word) }

// Reports announces that nodes call Lost ("lost"), so results can show 0 for it. Call it before Run.
func Reports(word string) { fmt.Println("reports", word) }

// KeepsState declares that the nodes are a key-value store. Call it before Run.
func KeepsState() { fmt.Println("keeps state") }

// Setting stores the value of a [node] key in variable, if the scenario sets it.
func Setting[T int | float64 | bool | string | time.Duration](key string, variable *T) {
	text, isSet := settings[key]
	if !known[key] {
		unreported = append(unreported, key)
	}
	known[key] = true
	if !isSet {
		return
	}
	var err error
	switch variable := any(variable).(type) {
	case *string:
		*variable = text
	case *time.Duration:
		*variable, err = time.ParseDuration(text)
	default:
		_, err = fmt.Sscan(text, variable)
	}
	if err != nil {
		fail("node.%s = %s: %v", key, text, err)
	}
}

// The scenario's [node] settings, and the keys that the library has looked up.
var settings, known = map[string]string{}, map[string]bool{"period": true}

// The keys that rumormill has yet to hear about.
var unreported []string

// fail exits with an error message, which rumormill displays.
func fail(text string, values ...any) {
	fmt.Fprintf(os.Stderr, text+"\n", values...)
	os.Exit(2)
}

// Address returns the address of a node.
func Address(id int) *net.UDPAddr {
	return &net.UDPAddr{IP: net.IPv4(10, byte(id>>16), byte(id>>8), byte(id)).To4(), Port: 7946}
}

// NodeAt returns the ID of the node at an address such as "10.0.0.1:7946".
func NodeAt(address string) int {
	host, _, _ := net.SplitHostPort(address)
	ip := net.ParseIP(host).To4()
	if ip == nil {
		panic(address + " is no address of a node")
	}
	return int(ip[1])<<16 | int(ip[2])<<8 | int(ip[3])
}

// IsBooting reports whether a warm boot is in progress, in which case Booted will be called.
func (n *Node) IsBooting() bool { return n.cluster.isBooting }

// Alive reports that this node considers a member alive. Report each change, and each new generation.
func (n *Node) Alive(member, generation int) { n.say("alive", member, generation) }

// Suspected reports that this node suspects a member.
func (n *Node) Suspected(member int) { n.say("suspected", member) }

// Dead reports that this node considers a member dead.
func (n *Node) Dead(member int) { n.say("dead", member) }

// Left reports that a member has left gracefully.
func (n *Node) Left(member int) { n.say("left", member) }

// Received reports that this node has received another node's write. Pass the value as it arrived, because
// rumormill compares its checksum with that of the written one.
func (n *Node) Received(writer int, count uint64, value []byte) {
	n.say("received", writer, count, crc32.ChecksumIEEE(value))
}

// Lost reports that this node no longer has a write that it had received.
func (n *Node) Lost(writer int, count uint64) { n.say("lost", writer, count) }

// Dial opens a connection, like net.Dial. The caller must write first. If the peer is unreachable, the first
// Read returns the error.
func (n *Node) Dial(_, address string) (net.Conn, error) {
	mine := &conn{mailbox: newMailbox[[]byte](), opened: newMailbox[bool](), node: n, peer: NodeAt(address), early: map[int][]byte{}}
	mine.other = &conn{mailbox: newMailbox[[]byte](), peer: n.ID, other: mine, early: map[int][]byte{}}
	return mine, nil
}

// DialTimeout opens a connection, like net.DialTimeout. The caller must write first. It returns immediately,
// and Close waits until the connection is open. After the timeout, the peer ignores the connection.
func (n *Node) DialTimeout(network, address string, timeout time.Duration) (net.Conn, error) {
	c, err := n.Dial(network, address)
	c.(*conn).opensUntil = time.Now().Add(timeout)
	return c, err
}

type cluster struct {
	start   func(*Node) Member
	purpose func([]byte, bool) string
	// Nodes waiting for the warm boot.
	booting   []*Node
	isBooting bool

	mu sync.Mutex
	// Buffered output for rumormill.
	said bytes.Buffer
	// Connections with unsent data.
	written []*conn
	// Signaled when a node reports an event or writes data.
	news    chan struct{}
	nodes   map[int]*Node
	resumed *sync.Cond
	// Segments in flight, by request ID.
	segments map[uint64]segment
	numbers  uint64
	// Requests that arrived at the current instant, which is their only chance to get a response.
	questions []question
}

type question struct {
	at *conn
	id uint64
}

type segment struct {
	to    *conn
	order int
}

func newCluster(start func(*Node) Member, purpose func([]byte, bool) string) *cluster {
	c := &cluster{start: start, purpose: purpose, news: make(chan struct{}, 1), nodes: map[int]*Node{}}
	c.segments, c.resumed = map[uint64]segment{}, sync.NewCond(&c.mu)
	return c
}

// serve handles rumormill's line protocol (see docs/reference/line-protocol.md). The clock is frozen while it reads.
func (c *cluster) serve(input io.Reader, output io.Writer) {
	begin, lines := time.Now(), bufio.NewReaderSize(input, 1<<16)
	for inputs := 0; ; {
		// Let the nodes finish with the previous input, because they can't run while we wait for a line.
		synctest.Wait()
		line, err := lines.ReadString('\n')
		if err != nil {
			return
		}
		switch words := strings.Fields(line); words[0] {
		case "version", "nodes":
		case "set":
			settings[words[1]] = strings.Join(words[2:], " ")
		case "start":
			c.startNode(words)
		case "run":
			if len(c.booting) > 0 {
				c.boot()
				begin = time.Now()
			}
			c.run(begin.Add(time.Duration(number(words[1]))))
			if len(unreported) > 0 {
				fmt.Fprintln(&c.said, "reads", strings.Join(unreported, " "))
				unreported = nil
			}
			fmt.Fprintln(&c.said, "at", time.Since(begin).Nanoseconds())
			c.said.WriteTo(output)
		default:
			c.obey(words)
			// Each input allocates up to 100 kB.
			if inputs++; inputs%5_000 == 0 {
				runtime.GC()
			}
		}
	}
}

func number(word string) int {
	n, err := strconv.Atoi(word)
	if err != nil {
		panic(err)
	}
	return n
}

func (c *cluster) startNode(words []string) {
	n := &Node{ID: number(words[1]), Generation: number(words[2]), cluster: c}
	n.packets, n.accepted = newMailbox[packet](), newMailbox[net.Conn]()
	n.Socket, n.Listener = socket{n.packets, n}, listener{n}
	c.mu.Lock()
	c.nodes[n.ID] = n
	c.mu.Unlock()
	if n.ID == 0 && n.Generation == 0 {
		seed, _ := strconv.ParseUint(words[3], 10, 64)
		rand.Seed(int64(seed))
		runtimeRandom = seed
	}
	if words[4] == "warm" {
		c.booting = append(c.booting, n)
		return
	}
	n.member = c.start(n)
	var seeds []string
	for _, seed := range words[5:] {
		seeds = append(seeds, Address(number(seed)).String())
	}
	go func() {
		for n.member.Join(seeds) != nil && !n.hasStopped() {
			time.Sleep(time.Second)
		}
	}()
}

// The mean period over which warm-booted nodes start. Many libraries run timers at fixed intervals from
// startup, so a shorter period would put the nodes in lockstep.
const bootTime = 5 * time.Second

// boot performs the warm boot, joining all initial nodes through the first over in-process connections.
func (c *cluster) boot() {
	c.isBooting = true
	nodes := c.booting
	for _, i := range rand.Perm(len(nodes)) {
		time.Sleep(time.Duration(rand.Int63n(2 * int64(bootTime) / int64(len(nodes)))))
		nodes[i].member = c.start(nodes[i])
	}
	// After the first round, the first node knows all others. After the second one, all nodes do.
	for range 2 {
		for i, n := range nodes[1:] {
			if err := n.member.Join([]string{Address(nodes[0].ID).String()}); err != nil {
				fail("node %d cannot join during the boot: %v", n.ID, err)
			}
			synctest.Wait()
			if i%(len(nodes)/8+1) == 0 {
				runtime.GC()
			}
		}
	}
	for _, n := range nodes {
		n.member.Booted(len(nodes))
	}
	for key := range settings {
		if !known[key] {
			fail("the library does not know the key node.%s", key)
		}
	}
	synctest.Wait()
	c.isBooting, c.booting = false, nil
}

// run advances the clock until a node produces output or the time reaches end.
func (c *cluster) run(end time.Time) {
	// Creating a timer consumes a random number, and how often this function is called depends on the
	// machine's speed, so preserve the random state.
	random := runtimeRandom
	timer := time.AfterFunc(time.Until(end), c.signal)
	runtimeRandom = random
	<-c.news
	timer.Stop()
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	// Close each connection with an empty response, or rumormill would mistake the next request to the same
	// node for the response.
	for _, question := range c.questions {
		question.at.flush("answer", question.id)
	}
	for _, conn := range c.written {
		if len(conn.out) > 0 {
			c.numbers++
			conn.flush("request", c.numbers)
		}
	}
	c.questions, c.written = c.questions[:0], c.written[:0]
	select {
	case <-c.news:
	default:
	}
}

func (c *cluster) obey(words []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.nodes[number(words[1])]
	if n == nil || n.member == nil {
		return
	}
	// Empty data is omitted from the line.
	data := func(i int) []byte {
		if i >= len(words) {
			return nil
		}
		data, err := base64.StdEncoding.DecodeString(words[i])
		if err != nil {
			panic(err)
		}
		return data
	}
	switch words[0] {
	case "stop":
		n.isStopped = true
		c.resumed.Broadcast()
		go n.member.Stop()
	case "leave":
		go n.member.Leave()
	case "put":
		go n.member.Put(uint64(number(words[2])), words[3], data(4))
	case "pause":
		n.isPaused = true
	case "resume":
		n.isPaused = false
		c.resumed.Broadcast()
	case "packet":
		n.packets.put(packet{number(words[2]), data(3)})
	case "request", "answer":
		id := uint64(number(words[3]))
		if segment, ok := c.segments[id]; ok {
			delete(c.segments, id)
			if words[0] == "request" {
				c.questions = append(c.questions, question{segment.to, id})
			}
			segment.to.arrive(n, segment.order, data(4))
		}
	case "failed":
		id := uint64(number(words[3]))
		// An unanswered request also fails, even though it was delivered or is buffered in a paused node's
		// kernel.
		if segment, ok := c.segments[id]; ok && !c.nodes[number(words[2])].isPaused {
			delete(c.segments, id)
			segment.to.finish(errFailed)
			segment.to.other.finish(errFailed)
			if opened := segment.to.other.opened; opened != nil {
				opened.finish(errFailed)
			}
		}
	}
}

func (c *cluster) signal() {
	select {
	case c.news <- struct{}{}:
	default:
	}
}

func (n *Node) hasStopped() bool {
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	return n.isStopped
}

// WaitOutPause blocks while this node is paused, and reports whether it was. Timers keep running during a
// pause.
func (n *Node) WaitOutPause() bool {
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	wasPaused := n.isPaused
	n.wait()
	return wasPaused
}

// wait blocks while this node is paused. The caller must hold the lock.
func (n *Node) wait() {
	for n.isPaused && !n.isStopped {
		n.cluster.resumed.Wait()
	}
}

func (n *Node) say(what string, words ...any) {
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	n.wait()
	n.line(what, words...)
	n.cluster.signal()
}

func (n *Node) line(what string, words ...any) {
	if !n.isStopped && !n.cluster.isBooting {
		fmt.Fprintln(&n.cluster.said, append([]any{what, n.ID}, words...)...)
	}
}

type packet struct {
	from int
	data []byte
}

// A socket is the net.PacketConn of a node.
type socket struct {
	*mailbox[packet]
	node *Node
}

func (s socket) ReadFrom(into []byte) (int, net.Addr, error) {
	packet, err := s.next()
	if err != nil {
		return 0, nil, err
	}
	return copy(into, packet.data), Address(packet.from), nil
}

func (s socket) WriteTo(data []byte, to net.Addr) (int, error) {
	id, c := NodeAt(to.String()), s.node.cluster
	switch {
	case id == s.node.ID:
		s.put(packet{id, bytes.Clone(data)})
	case c.isBooting:
		return 0, errors.New("the cluster boots")
	default:
		s.node.say("packet", id, c.purpose(data, true), base64.StdEncoding.EncodeToString(data))
	}
	return len(data), nil
}

func (s socket) Close() error        { s.finish(net.ErrClosed); return nil }
func (s socket) LocalAddr() net.Addr { return Address(s.node.ID) }

type listener struct{ node *Node }

func (l listener) Accept() (net.Conn, error) { return l.node.accepted.next() }
func (l listener) Close() error              { l.node.accepted.finish(net.ErrClosed); return nil }
func (l listener) Addr() net.Addr            { return (*net.TCPAddr)(Address(l.node.ID)) }

// A conn is one end of a connection. Data written at the same instant travels as one segment. rumormill
// models only requests with at most one response, so a longer exchange becomes a series of requests.
type conn struct {
	*mailbox[[]byte]
	// nil until this end has been accepted.
	node  *Node
	peer  int
	other *conn
	// Received data that Read has yet to return.
	rest []byte
	// Unsent data.
	out           []byte
	sent, arrived int
	// Segments that arrived out of order.
	early    map[int][]byte
	isClosed bool
	// Signaled when the peer accepts the connection. nil on the accepting side.
	opened *mailbox[bool]
	// The deadline set by DialTimeout.
	opensUntil time.Time
}

var errFailed = errors.New("the connection failed")

func (c *conn) Read(into []byte) (int, error) {
	if len(c.rest) == 0 {
		data, err := c.next()
		if err != nil {
			return 0, err
		}
		c.rest = data
	}
	n := copy(into, c.rest)
	c.rest = c.rest[n:]
	return n, nil
}

func (c *conn) Write(data []byte) (int, error) {
	cluster := c.node.cluster
	cluster.mu.Lock()
	defer cluster.mu.Unlock()
	c.node.wait()
	if c.isClosed {
		return 0, net.ErrClosed
	}
	if cluster.isBooting || c.peer == c.node.ID {
		c.sent++
		c.other.arrive(cluster.nodes[c.peer], c.sent-1, bytes.Clone(data))
		return len(data), nil
	}
	if len(c.out) == 0 {
		cluster.written = append(cluster.written, c)
		cluster.signal()
	}
	c.out = append(c.out, data...)
	return len(data), nil
}

// flush sends everything written at the current instant.
func (c *conn) flush(kind string, id uint64) {
	cluster, cause := c.node.cluster, "other"
	if len(c.out) > 0 {
		cause = cluster.purpose(c.out, false)
		cluster.segments[id] = segment{c.other, c.sent}
		c.sent++
	}
	c.node.line(kind, c.peer, id, cause, base64.StdEncoding.EncodeToString(c.out))
	c.out = nil
}

func (c *conn) arrive(at *Node, order int, data []byte) {
	if c.node == nil {
		c.node = at
		if until := c.other.opensUntil; until.IsZero() || time.Now().Before(until) {
			at.accepted.put(c)
			c.other.opened.put(true)
		}
	} else if c.node != at {
		// The node has restarted, and does not know this connection.
		c.other.finish(errFailed)
		return
	}
	c.early[order] = data
	for data, ok := c.early[c.arrived]; ok; data, ok = c.early[c.arrived] {
		delete(c.early, c.arrived)
		c.arrived++
		c.put(data)
	}
	c.finishIfClosed()
}

// Close notifies the peer once all data has arrived, without sending a packet.
func (c *conn) Close() error {
	cluster := c.node.cluster
	cluster.mu.Lock()
	defer cluster.mu.Unlock()
	if peer := cluster.nodes[c.peer]; peer != nil && peer.isPaused {
		// The kernel accepts connections even while the process is paused.
		c.opensUntil = time.Time{}
	} else if !c.opensUntil.IsZero() {
		cluster.mu.Unlock()
		c.opened.SetReadDeadline(c.opensUntil)
		c.opened.next()
		cluster.mu.Lock()
	}
	c.isClosed = true
	c.finish(net.ErrClosed)
	c.other.finishIfClosed()
	return nil
}

func (c *conn) finishIfClosed() {
	if from := c.other; from.isClosed && !from.node.isStopped && len(from.out) == 0 && c.arrived == from.sent {
		c.finish(io.EOF)
	}
}

func (c *conn) LocalAddr() net.Addr  { return (*net.TCPAddr)(Address(c.node.ID)) }
func (c *conn) RemoteAddr() net.Addr { return (*net.TCPAddr)(Address(c.peer)) }

// A mailbox passes values to readers, which can set a deadline.
type mailbox[T any] struct {
	mu       sync.Mutex
	values   []T
	deadline time.Time
	// The error returned after the last value.
	end error
	// Closed after each change.
	changed chan struct{}
}

func newMailbox[T any]() *mailbox[T] { return &mailbox[T]{changed: make(chan struct{})} }

func (m *mailbox[T]) change(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change()
	close(m.changed)
	m.changed = make(chan struct{})
}

func (m *mailbox[T]) put(value T) { m.change(func() { m.values = append(m.values, value) }) }

func (m *mailbox[T]) finish(end error) {
	m.change(func() {
		if m.end == nil {
			m.end = end
		}
	})
}

// next blocks until a value is available.
func (m *mailbox[T]) next() (value T, err error) {
	for {
		m.mu.Lock()
		changed, deadline, end := m.changed, m.deadline, m.end
		if len(m.values) > 0 {
			value, m.values = m.values[0], m.values[1:]
			m.mu.Unlock()
			return value, nil
		}
		m.mu.Unlock()
		if end != nil {
			return value, end
		}
		if deadline.IsZero() {
			<-changed
			continue
		}
		timer := time.NewTimer(time.Until(deadline))
		select {
		case <-changed:
			timer.Stop()
		case <-timer.C:
			return value, os.ErrDeadlineExceeded
		}
	}
}

func (m *mailbox[T]) SetReadDeadline(t time.Time) error {
	m.change(func() { m.deadline = t })
	return nil
}
func (m *mailbox[T]) SetDeadline(t time.Time) error    { return m.SetReadDeadline(t) }
func (m *mailbox[T]) SetWriteDeadline(time.Time) error { return nil }
