package queue

import (
	"stadion/core"
	"stadion/core/ordered"
	"stadion/offers"
)

// lacksSecrets reports whether an instance must wait for the values of its secrets, and requests the missing ones.
func (q *Queue) lacksSecrets(p *pendingSpec, inst *core.Instance, need *offers.Need) bool {
	if len(offers.SecretsOf(need.Spec)) == 0 {
		return false
	}

	p.usesSecrets = true
	if p.needWithoutSecrets != need && !q.planner.RequestSecrets(inst, need) {
		p.needWithoutSecrets = need
	}
	return p.needWithoutSecrets == need
}

// RecheckSecrets records that a secret has become available or unavailable. The next call of Match checks the
// waiting specs again, so that a batch with many such changes causes only one pass over the queue.
func (q *Queue) RecheckSecrets() { q.haveSecretsChanged = true }

// applySecretChanges reclassifies the waiting specs that use secrets. It also requests offers for the specs that were
// waiting for a secret.
func (q *Queue) applySecretChanges() {
	q.haveSecretsChanged = false

	for id, p := range ordered.All(&q.waiting) {
		switch {
		case p.needWithoutSecrets != nil:
			p.needWithoutSecrets = nil
			q.RequestOffers(id)
		case p.usesSecrets:
			q.markForClassification(p)
		}
	}
}

// RequestOffersForFiles requests offers for the waiting specs that need secret volumes.
func (q *Queue) RequestOffersForFiles() {
	for id, p := range ordered.All(&q.waiting) {
		if p.usesSecretVolumes {
			q.RequestOffers(id)
		}
	}
}
