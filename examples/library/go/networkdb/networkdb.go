// Runs Docker Swarm's unmodified NetworkDB under rumormill. Each node owns one entry, much as a service owns
// its DNS name. A node reports a peer as alive when its entry appears, and as dead when it disappears.
package main

import (
	"fmt"
	"reflect"
	"sync"

	"github.com/containerd/log"
	"github.com/moby/moby/v2/daemon/libnetwork/networkdb"
)

func main() {
	Lacks("suspected")
	Reports("lost")
	Run(start, purpose)
}

type member struct {
	*transport
	db    *networkdb.NetworkDB
	close sync.Once
}

func start(node *Node) Member {
	log.SetLevel("fatal")
	m := &member{transport: newTransport(node)}
	c := networkdb.DefaultConfig()
	// A restarted daemon has a new ID at the old address.
	c.NodeID, c.BindAddr, c.BindPort = fmt.Sprintf("n%d-%d", node.ID, node.Generation), Address(node.ID).IP.String(), Address(node.ID).Port
	c.AdvertiseAddr = c.BindAddr
	// The transport is an unexported field that only NetworkDB's own tests set.
	field := reflect.ValueOf(c).Elem().FieldByName("transport")
	reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem().Set(reflect.ValueOf(m.transport))
	var err error
	if m.db, err = networkdb.New(c); err != nil {
		panic(err)
	}
	go m.watch()
	if err := m.db.JoinNetwork("net"); err != nil {
		panic(err)
	}
	return m
}

// Leave closes the database only once, because Stop is still called after a graceful leave.
func (m *member) Leave() { m.close.Do(m.db.Close) }
func (m *member) Stop()  { m.close.Do(m.db.Close) }
func (m *member) Join(seeds []string) error {
	if err := m.db.Join(seeds); err != nil {
		return err
	}
	m.Booted(0)
	return nil
}

// Booted publishes this node's entry.
func (m *member) Booted(int) {
	key := fmt.Sprint(m.ID, "-", m.Generation)
	if m.db.CreateEntry("names", "net", key, []byte("up")) != nil {
		m.db.UpdateEntry("names", "net", key, []byte("up"))
	}
}

func (m *member) Put(count uint64, key string, value []byte) {
	m.db.CreateEntry("writes", "net", fmt.Sprint(m.ID, "-", count), value)
}

// watch reports other nodes' entries as they appear and disappear.
func (m *member) watch() {
	events, _ := m.db.Watch("", "net")
	generations := map[int]int{}
	for event := range events.C {
		event := event.(networkdb.WatchEvent)
		var owner, number int
		fmt.Sscanf(event.Key, "%d-%d", &owner, &number)
		switch {
		case event.Table == "writes" && event.IsCreate():
			m.Received(owner, uint64(number), event.Value)
		case event.Table == "writes" && event.IsDelete():
			m.Lost(owner, uint64(number))
		case event.Table == "names" && !event.IsDelete():
			generations[owner] = number
			m.Alive(owner, number)
		case event.Table == "names" && generations[owner] == number:
			m.Dead(owner)
		}
	}
}
