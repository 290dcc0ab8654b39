// Runs Loki's ingester ring under rumormill. The ring is part of Grafana's dskit, whose key-value store uses
// memberlist. Each node is both an ingester and a distributor, and reports a peer as dead once its
// distributor stops routing writes to that peer's ingester.
package main

import (
	"context"
	"flag"
	"fmt"
	"math/rand"
	"reflect"
	"strings"
	"time"

	"github.com/go-kit/log"
	"github.com/grafana/dskit/kv/codec"
	"github.com/grafana/dskit/kv/memberlist"
	"github.com/grafana/dskit/ring"
	"github.com/grafana/dskit/services"
	hashicorp "github.com/hashicorp/memberlist"
)

func main() {
	Lacks("suspected")
	Run(start, purposeOfConnection)
}

type member struct {
	*Node
	storeConfig    memberlist.KVConfig
	ingesterConfig ring.LifecyclerConfig
	store          *memberlist.KV
	ring           *ring.Ring
	services       []services.Service
	// The generation of each ingester that currently receives writes.
	healthy map[int]int
}

func start(node *Node) Member {
	m := &member{Node: node, healthy: map[int]int{}}
	flags := flag.NewFlagSet("", flag.PanicOnError)
	m.storeConfig.RegisterFlags(flags)
	m.ingesterConfig.RegisterFlags(flags, log.NewNopLogger())
	// Map flags to scenario keys: -memberlist.gossip-interval becomes gossip_interval, and
	// -ingester.heartbeat-period becomes ingester_heartbeat_period.
	flags.VisitAll(func(f *flag.Flag) {
		value := f.Value.String()
		Setting(strings.NewReplacer("-", "_", ".", "_").Replace(strings.TrimPrefix(f.Name, "memberlist.")), &value)
		if value != f.Value.String() {
			if err := f.Value.Set(value); err != nil {
				fail("-%s: %v", f.Name, err)
			}
		}
	})
	address := Address(node.ID)
	m.storeConfig.NodeName, m.storeConfig.AdvertiseAddr = fmt.Sprint("n", node.ID), address.IP.String()
	m.storeConfig.Codecs = []codec.Codec{ring.GetCodec()}
	m.storeConfig.TCPTransport.Listener, m.storeConfig.TCPTransport.Dial = node.Listener, node.DialTimeout
	// A restarted pod has the old name and a new address.
	m.ingesterConfig.ID, m.ingesterConfig.Addr, m.ingesterConfig.Port = m.storeConfig.NodeName, address.IP.String(), 9095+node.Generation
	m.ingesterConfig.RingConfig.KVStore.Store = "memberlist"
	m.ingesterConfig.RingConfig.KVStore.MemberlistKV = func() (*memberlist.KV, error) { return m.store, nil }
	if node.IsBooting() {
		m.run(nil)
	}
	return m
}

// run starts the services in the same order as Loki, so the store joins the seeds before the ingester
// registers.
func (m *member) run(seeds []string) {
	m.storeConfig.JoinMembers = seeds
	m.store = memberlist.NewKV(m.storeConfig, log.NewNopLogger(), noDNS{}, nil)
	distributors, err := ring.New(m.ingesterConfig.RingConfig, "ingester", "ring", log.NewNopLogger(), nil)
	if err != nil {
		panic(err)
	}
	ingester, err := ring.NewLifecycler(m.ingesterConfig, nil, "ingester", "ring", false, log.NewNopLogger(), nil)
	if err != nil {
		panic(err)
	}
	m.ring, m.services = distributors, []services.Service{m.store, distributors, ingester}
	for _, service := range m.services {
		services.StartAndAwaitRunning(context.Background(), service)
	}
	go m.store.WatchPrefix(context.Background(), "writes/", ring.GetCodec(), m.received)
}

func (m *member) Join(seeds []string) error {
	if m.store != nil {
		_, err := m.store.JoinMembers(seeds)
		return err
	}
	m.run(seeds)
	go m.watch()
	return nil
}

// Booted also discards the broadcasts queued during the boot. The queues are unexported fields.
func (m *member) Booted(nodes int) {
	fields := reflect.ValueOf(m.store).Elem()
	for _, queue := range []string{"localBroadcasts", "gossipBroadcasts"} {
		(*hashicorp.TransmitLimitedQueue)(fields.FieldByName(queue).UnsafePointer()).Reset()
	}
	list := (*hashicorp.Memberlist)(fields.FieldByName("memberlist").UnsafePointer())
	(&transport{Node: m.Node}).settle(list, nodes, m.storeConfig.PushPullInterval)
	go m.watch()
}

func (m *member) Leave() {
	for i := len(m.services) - 1; i >= 0; i-- {
		services.StopAndAwaitTerminated(context.Background(), m.services[i])
	}
}
func (m *member) Stop() {
	for _, service := range m.services {
		service.StopAsync()
	}
}

// watch reports ring changes. A real distributor consults the ring on every request.
func (m *member) watch() {
	for ; !m.hasStopped(); time.Sleep(time.Duration(rand.Int63n(int64(2 * time.Second)))) {
		ingesters, _ := m.ring.GetAllHealthy(ring.Write)
		healthy := map[int]int{}
		for _, ingester := range ingesters.Instances {
			var port int
			fmt.Sscanf(ingester.Addr[strings.Index(ingester.Addr, ":"):], ":%d", &port)
			healthy[NodeAt(ingester.Addr)] = port - 9095
		}
		delete(healthy, m.ID)
		for id, generation := range healthy {
			if old, isKnown := m.healthy[id]; !isKnown || old != generation {
				m.Alive(id, generation)
			}
		}
		for id := range m.healthy {
			if _, isHealthy := healthy[id]; !isHealthy {
				m.Dead(id)
			}
		}
		m.healthy = healthy
	}
}

// Put stores each write under a separate key, like Mimir's high-availability tracker.
func (m *member) Put(count uint64, key string, value []byte) {
	m.store.CAS(context.Background(), fmt.Sprintf("writes/%d-%d", m.ID, count), ring.GetCodec(), func(any) (any, bool, error) {
		entry := ring.NewDesc()
		entry.AddIngester(key, string(value), "", nil, ring.ACTIVE, time.Time{}, false, time.Time{}, nil)
		return entry, true, nil
	})
}

func (m *member) received(key string, entry any) bool {
	var writer int
	var count uint64
	fmt.Sscanf(key, "writes/%d-%d", &writer, &count)
	if writer != m.ID {
		// Put stores the value as the address of the entry's only ingester.
		var value []byte
		for _, ingester := range ring.GetOrCreateRingDesc(entry).Ingesters {
			value = append(value, ingester.Addr...)
		}
		m.Received(writer, count, value)
	}
	return true
}

// noDNS skips name resolution, because seeds are already IP addresses.
type noDNS struct{}

func (noDNS) Resolve(context.Context, []string) error { return nil }
func (noDNS) Addresses() []string                     { return nil }

// purposeOfConnection classifies TCP traffic. dskit prefixes packets (1) and streams (2) with a header.
func purposeOfConnection(data []byte, _ bool) string {
	switch data[0] {
	case 1:
		return purpose(data[2+int(data[1]):], true)
	case 2:
		return purpose(data[1:], false)
	}
	return purpose(data, false)
}
