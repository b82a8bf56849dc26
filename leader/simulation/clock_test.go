package simulation

import (
	"container/heap"

	"stadion/core"
)

// event is a scheduled action. Events with equal times run in the order in which they were scheduled.
type event struct {
	at  core.Timestamp
	seq int
	do  func()
}

type eventQueue []event

func (a eventQueue) Len() int { return len(a) }
func (a eventQueue) Less(i, j int) bool {
	if a[i].at != a[j].at {
		return a[i].at < a[j].at
	}
	return a[i].seq < a[j].seq
}
func (a eventQueue) Swap(i, j int) { a[i], a[j] = a[j], a[i] }
func (a *eventQueue) Push(x any)   { *a = append(*a, x.(event)) }
func (a *eventQueue) Pop() any {
	old := *a
	x := old[len(old)-1]
	old[len(old)-1] = event{}
	*a = old[:len(old)-1]
	return x
}

// clock is the true virtual time. Servers cannot read it, because each has its own skewed clock.
type clock struct {
	now  core.Timestamp
	todo eventQueue
	seq  int
}

// after schedules do to run in ms milliseconds.
func (c *clock) after(ms int64, do func()) {
	c.seq++
	heap.Push(&c.todo, event{c.now + core.Timestamp(max(ms, 0)), c.seq, do})
}

// next runs the earliest event. It returns false if no event is due by end.
func (c *clock) next(end core.Timestamp) bool {
	if len(c.todo) == 0 || c.todo[0].at > end {
		c.now = max(c.now, end)
		return false
	}

	h := heap.Pop(&c.todo).(event)
	c.now = max(c.now, h.at)
	h.do()
	return true
}

// orderedLink delivers the messages of one connection in the order in which they were sent.
type orderedLink struct{ last core.Timestamp }

// send schedules a delivery in ms milliseconds, or later if an earlier message is still in flight.
func (l *orderedLink) send(c *clock, ms int64, do func()) {
	at := max(l.last, c.now+core.Timestamp(ms))
	l.last = at
	c.after(int64(at-c.now), do)
}
