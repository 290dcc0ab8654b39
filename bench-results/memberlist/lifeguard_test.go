// Runs the Lifeguard paper's experiment on HashiCorp's memberlist in virtual time.
package lifeguard

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	members = 128
	latency = time.Millisecond
	// What waits at a member's socket at most; later packets are lost.
	socketPackets = 10_000
	measured      = 120 * time.Second
)

var (
	configs   = flag.String("configs", "swim,probe,suspicion,all", "parts of Lifeguard that are on")
	blocked   = flag.String("blocked", "32", "members that are blocked at once")
	durations = flag.String("durations-ms", "32768", "how long")
	intervals = flag.String("intervals-ms", "1", "how long between")
	runs      = flag.Int("runs", 1, "of each cell")
	reading   = flag.Duration("reading", 50*time.Microsecond, "what a member takes to read a packet")
)

// TestLifeguard prints a line for each run: the cell, false positives, and those at healthy members.
func TestLifeguard(t *testing.T) {
	for range *runs {
		for _, duration := range numbers(*durations) {
			for _, interval := range numbers(*intervals) {
				for _, blocked := range numbers(*blocked) {
					for _, config := range strings.Split(*configs, ",") {
						synctest.Test(t, func(t *testing.T) { cell(t, config, blocked, duration, interval) })
					}
				}
			}
		}
	}
}

func numbers(list string) (all []int) {
	for _, text := range strings.Split(list, ",") {
		number, err := strconv.Atoi(text)
		if err != nil {
			panic(err)
		}
		all = append(all, number)
	}
	return all
}

func cell(t *testing.T, config string, blocked, durationMs, intervalMs int) {
	world := &world{hosts: map[string]*host{}, over: make(chan struct{})}
	var measuring atomic.Bool
	var all, atHealthy atomic.Int64
	dead := func(observer int, name string) {
		if member, _ := strconv.Atoi(name); measuring.Load() && member >= blocked {
			all.Add(1)
			if observer >= blocked {
				atHealthy.Add(1)
			}
		}
	}
	lists, hosts := make([]*memberlist.Memberlist, members), make([]*host, members)
	// A running member reads `world.hosts`, so this map must be complete before the first member starts.
	for number := range members {
		hosts[number] = world.host(number)
	}
	for number := range members {
		settings := memberlist.DefaultLANConfig()
		settings.Name = strconv.Itoa(number)
		settings.Transport = hosts[number]
		settings.AdvertiseAddr, settings.AdvertisePort = hosts[number].ip(), port
		settings.LogOutput = io.Discard
		settings.Events = observer{number, dead}
		settings.SuspicionMult, settings.SuspicionMaxTimeoutMult = 5, 6
		if config != "suspicion" && config != "all" {
			settings.SuspicionMaxTimeoutMult = 1
		}
		if config != "probe" && config != "all" {
			settings.AwarenessMaxMultiplier = 1
		}
		list, err := memberlist.Create(settings)
		if err != nil {
			t.Fatal(err)
		}
		lists[number] = list
		if _, err := list.Join([]string{hosts[0].String()}); err != nil {
			t.Fatal(err)
		}
	}
	for complete := false; !complete; {
		time.Sleep(time.Minute)
		complete = true
		for _, list := range lists {
			complete = complete && list.NumMembers() == members
		}
	}
	measuring.Store(true)
	end := time.Now().Add(measured)
	for time.Now().Before(end) {
		for _, host := range hosts[:blocked] {
			host.gate.shut()
		}
		time.Sleep(min(time.Duration(durationMs)*time.Millisecond, time.Until(end)))
		measuring.Store(time.Now().Before(end))
		for _, host := range hosts[:blocked] {
			host.gate.open()
		}
		time.Sleep(time.Duration(intervalMs) * time.Millisecond)
	}
	measuring.Store(false)
	fmt.Printf("%s,%d,%d,%d,%d,%d\n", config, blocked, durationMs, intervalMs, all.Load(), atHealthy.Load())
	for _, list := range lists {
		if err := list.Shutdown(); err != nil {
			t.Fatal(err)
		}
	}
	close(world.over)
	time.Sleep(time.Minute)
}

type observer struct {
	number int
	dead   func(observer int, name string)
}

func (o observer) NotifyJoin(*memberlist.Node)       {}
func (o observer) NotifyUpdate(*memberlist.Node)     {}
func (o observer) NotifyLeave(node *memberlist.Node) { o.dead(o.number, node.Name) }

// A gate holds up whoever passes while it is shut.
type gate struct {
	lock   sync.Mutex
	opened chan struct{}
}

func (g *gate) shut() {
	g.lock.Lock()
	defer g.lock.Unlock()
	g.opened = make(chan struct{})
}

func (g *gate) open() {
	g.lock.Lock()
	defer g.lock.Unlock()
	close(g.opened)
	g.opened = nil
}

func (g *gate) pass() {
	for {
		g.lock.Lock()
		opened := g.opened
		g.lock.Unlock()
		if opened == nil {
			return
		}
		<-opened
	}
}

type world struct {
	hosts map[string]*host
	over  chan struct{}
}

const port = 7946

// A host is a member's network: its sends wait before they are made and what it receives after it was read, while it is
// blocked.
type host struct {
	world   *world
	address *net.UDPAddr
	gate    gate
	socket  chan *memberlist.Packet
	packets chan *memberlist.Packet
	streams chan net.Conn
}

func (w *world) host(number int) *host {
	h := &host{
		world:   w,
		address: &net.UDPAddr{IP: net.IPv4(10, 0, 0, byte(number+1)), Port: port},
		socket:  make(chan *memberlist.Packet, socketPackets),
		packets: make(chan *memberlist.Packet),
		streams: make(chan net.Conn),
	}
	w.hosts[h.String()] = h
	go h.read()
	return h
}

func (h *host) String() string                                      { return h.address.String() }
func (h *host) ip() string                                          { return h.address.IP.String() }
func (h *host) FinalAdvertiseAddr(string, int) (net.IP, int, error) { return h.address.IP, port, nil }
func (h *host) PacketCh() <-chan *memberlist.Packet                 { return h.packets }
func (h *host) StreamCh() <-chan net.Conn                           { return h.streams }
func (h *host) Shutdown() error                                     { return nil }

func (h *host) read() {
	for {
		select {
		case packet := <-h.socket:
			time.Sleep(*reading)
			h.gate.pass()
			packet.Timestamp = time.Now()
			select {
			case h.packets <- packet:
			case <-h.world.over:
				return
			}
		case <-h.world.over:
			return
		}
	}
}

func (h *host) WriteTo(bytes []byte, to string) (time.Time, error) {
	h.gate.pass()
	peer := h.world.hosts[to]
	time.AfterFunc(latency, func() {
		select {
		case peer.socket <- &memberlist.Packet{Buf: bytes, From: h.address}:
		default:
		}
	})
	return time.Now(), nil
}

// DialTimeout takes a round trip, as TCP's handshake does. The peer's kernel accepts while the peer is blocked.
func (h *host) DialTimeout(to string, timeout time.Duration) (net.Conn, error) {
	h.gate.pass()
	if timeout < 2*latency {
		return nil, errTimeout
	}
	time.Sleep(2 * latency)
	peer := h.world.hosts[to]
	there, back := make(chan []byte, 64), make(chan []byte, 64)
	mine := &stream{host: h, in: back, out: there, closed: make(chan struct{})}
	theirs := &stream{host: peer, in: there, out: back, closed: make(chan struct{})}
	mine.peer, theirs.peer = theirs, mine
	go func() {
		peer.gate.pass()
		select {
		case peer.streams <- theirs:
		case <-h.world.over:
		}
	}()
	return mine, nil
}

// A stream is one end of a TCP connection, as much of it as memberlist uses.
type stream struct {
	host     *host
	peer     *stream
	in, out  chan []byte
	rest     []byte
	deadline time.Time
	once     sync.Once
	closed   chan struct{}
}

var errTimeout = errors.New("timeout")

func (s *stream) Read(bytes []byte) (int, error) {
	if len(s.rest) == 0 {
		timeout := time.NewTimer(time.Until(s.deadline))
		defer timeout.Stop()
		select {
		case s.rest = <-s.in:
		case <-s.peer.closed:
			// What was sent before the end still counts.
			select {
			case s.rest = <-s.in:
			default:
				return 0, io.EOF
			}
		case <-s.closed:
			return 0, os.ErrClosed
		case <-timeout.C:
			return 0, errTimeout
		}
		s.host.gate.pass()
	}
	length := copy(bytes, s.rest)
	s.rest = s.rest[length:]
	return length, nil
}

func (s *stream) Write(bytes []byte) (int, error) {
	s.host.gate.pass()
	if !s.deadline.IsZero() && time.Now().After(s.deadline) {
		return 0, errTimeout
	}
	sent := append([]byte(nil), bytes...)
	time.AfterFunc(latency, func() {
		select {
		case s.out <- sent:
		default:
		}
	})
	return len(bytes), nil
}

func (s *stream) Close() error {
	s.once.Do(func() { time.AfterFunc(2*latency, func() { close(s.closed) }) })
	return nil
}

func (s *stream) LocalAddr() net.Addr                  { return s.host.address }
func (s *stream) RemoteAddr() net.Addr                 { return s.peer.host.address }
func (s *stream) SetDeadline(deadline time.Time) error { s.deadline = deadline; return nil }
func (s *stream) SetReadDeadline(d time.Time) error    { return s.SetDeadline(d) }
func (s *stream) SetWriteDeadline(time.Time) error     { return nil }
