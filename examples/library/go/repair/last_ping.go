package memberlist

import (
	"net"
	"time"
)

// answersLastPing pings a suspect one last time before declaring it dead, and clears the suspicion if it
// responds.
//
// A partitioned node suspects healthy members, which never hear of these suspicions and so can't refute them.
func (m *Memberlist) answersLastPing(suspect *nodeState, suspectedAt time.Time) bool {
	m.nodeLock.RLock()
	name, addr := suspect.Name, &net.UDPAddr{IP: suspect.Addr, Port: int(suspect.Port)}
	m.nodeLock.RUnlock()
	if _, err := m.Ping(name, addr); err != nil {
		return false
	}
	m.nodeLock.Lock()
	defer m.nodeLock.Unlock()
	// The state may have changed during the ping.
	if suspect.State == StateSuspect && suspect.StateChange.Equal(suspectedAt) {
		suspect.State, suspect.StateChange = StateAlive, time.Now()
		delete(m.nodeTimers, name)
	}
	return true
}
