package queue

// hasToken reports whether the limit of launches per period allows one more (behaviour.md 7.6).
func (q *Queue) hasToken() bool { return q.cfg.LaunchTokens == 0 || q.tokens > 0 }

// RefillTokens begins a new period of launches.
func (q *Queue) RefillTokens() { q.setTokens(q.cfg.LaunchTokens) }

// ReturnToken lets one more launch go out, as one has arrived.
func (q *Queue) ReturnToken() { q.setTokens(min(q.tokens+1, q.cfg.LaunchTokens)) }

func (q *Queue) setTokens(n int) {
	if !q.hasToken() { // offers were declined meanwhile
		q.RequestAllOffers()
	}
	q.tokens = n
}
