package serf

// generate.sh overlays this file onto package serf to reach its unexported types.

import (
	"fmt"
	"math/rand"

	"github.com/hashicorp/serf/coordinate"
)

func vectorTime(random *rand.Rand) LamportTime { return LamportTime(random.Uint32() >> random.Intn(32)) }

func payload(random *rand.Rand) []byte {
	bytes := make([]byte, random.Intn(300))
	if random.Intn(2) == 0 {
		random.Read(bytes)
	}
	return bytes
}

func eventName(random *rand.Rand) string {
	return fmt.Sprintf("%d.%d.k%d", random.Intn(1000), 1+random.Intn(1000), random.Intn(100))
}

// VectorCoordinate is the payload of an ack.
func VectorCoordinate(random *rand.Rand) []byte {
	client, err := coordinate.NewClient(coordinate.DefaultConfig())
	if err != nil {
		panic(err)
	}
	coord := client.GetCoordinate()
	coord.Error, coord.Adjustment, coord.Height = random.Float64(), random.Float64()/1e3, random.Float64()/1e3
	for dimension := range coord.Vec {
		coord.Vec[dimension] = random.NormFloat64() / 1e3
	}

	if err := client.SetCoordinate(coord); err != nil {
		panic(err)
	}
	return (&pingDelegate{serf: &Serf{coordClient: client}}).AckPayload()
}

// VectorMessage is a random intent or event.
func VectorMessage(random *rand.Rand) []byte {
	member := fmt.Sprintf("n%d", random.Intn(100_000))
	kind, message := messageJoinType, interface{}(&messageJoin{vectorTime(random), member})
	switch random.Intn(3) {
	case 0:
		kind, message = messageLeaveType, &messageLeave{vectorTime(random), member, false}
	case 1:
		event := &messageUserEvent{vectorTime(random), eventName(random), payload(random), false}
		kind, message = messageUserEventType, event
	}

	bytes, err := encodeMessage(kind, message)
	if err != nil {
		panic(err)
	}
	return bytes
}

// VectorState is Serf's part of a push/pull.
func VectorState(random *rand.Rand, names []string) []byte {
	serf := &Serf{members: map[string]*memberState{}, eventBuffer: make([]*userEvents, 512)}
	serf.clock.Witness(vectorTime(random))
	serf.eventClock.Witness(vectorTime(random))
	serf.queryClock.Witness(0)
	for _, name := range names {
		member := &memberState{Member: Member{Name: name}, statusLTime: vectorTime(random)}
		serf.members[name] = member
	}

	for range random.Intn(5) {
		time := vectorTime(random)
		events := &userEvents{LTime: time}
		for range 1 + random.Intn(2) {
			events.Events = append(events.Events, userEvent{eventName(random), payload(random)})
		}
		serf.eventBuffer[time%512] = events
	}
	return (&delegate{serf: serf}).LocalState(false)
}
