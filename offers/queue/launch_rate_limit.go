package queue

// hasToken reports whether the rate limit allows another launch in the current period.
func (q *Queue) hasToken() bool { return q.cfg.LaunchTokens == 0 || q.tokens > 0 }

// RefillTokens starts a new period of the launch rate limit.
func (q *Queue) RefillTokens() { q.setTokens(q.cfg.LaunchTokens) }

// ReturnToken allows one more launch, because an earlier launch has been confirmed.
func (q *Queue) ReturnToken() { q.setTokens(min(q.tokens+1, q.cfg.LaunchTokens)) }

func (q *Queue) setTokens(n int) {
	if !q.hasToken() { // request the offers that were declined for lack of tokens
		q.RequestAllOffers()
	}
	q.tokens = n
}
