package barriercoordinator

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestManyIdleTablesSkipRoundsUntilTheSourceSends(t *testing.T) {
	few := topics
	defer func() { topics = few }()

	for i := range 200 {
		topics = append(topics, fmt.Sprint("t", i))
	}

	synctest.Test(t, func(t *testing.T) {
		m := newModel(t, 1)
		m.props["commit.interval.ms"] = "500"
		m.commit(topics...)
		m.start()
		time.Sleep(30 * time.Second)
		m.do(func() {
			if m.marks < 10 || m.marks > 15 {
				t.Errorf("%d rounds in 30 idle seconds, want one in about three seconds", m.marks)
			}
		})

		for version := int64(2); version < 6; version++ {
			m.commit("a")
			time.Sleep(300 * time.Millisecond)
			state, err := m.states().Newest(t.Context())
			if err != nil || state.Tables["silver/a"].Version != version {
				t.Fatalf("the next round did not publish version %d (error: %v)", version, err)
			}
			time.Sleep(4 * time.Second)
		}
	})
}
