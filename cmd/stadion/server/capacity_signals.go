package server

import (
	"context"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/loop"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/controllers/capacity"
	"stadion/marathonapi/types"
	"stadion/offers"
	"stadion/offers/inspect"
)

// CapacityFile holds the settings of the capacity controller, which are reloaded when their file changes. The zero value
// disables the controller.
type CapacityFile struct {
	rules *reloadable[*capacity.Rules] // nil without --capacity_file
}

// ReadCapacityFile reads the file of the flag --capacity_file. The name may be empty.
func ReadCapacityFile(file string, engines *offers.Config) (CapacityFile, error) {
	if file == "" {
		return CapacityFile{}, nil
	}
	if !engines.HasEngine(core.Mesos) {
		return CapacityFile{}, Errorf(ExitFlag, "--capacity_file requires Mesos; on Kubernetes, use "+
			"--kubernetes_waiting_namespace with the cluster autoscaler")
	}

	rules, err := newReloadable("capacity rules", func() (*capacity.Rules, error) { return capacity.ReadRules(file) }, file)
	if err != nil {
		return CapacityFile{}, Errorf(ExitFlag, "invalid value of --capacity_file: %w", err)
	}
	return CapacityFile{rules}, nil
}

func (f CapacityFile) reloaders() []reloader {
	if f.rules == nil {
		return nil
	}
	return []reloader{f.rules}
}

func (f CapacityFile) currentRules() *capacity.Rules {
	if f.rules == nil {
		return nil
	}
	return f.rules.get()
}

func (f CapacityFile) currentWebhookURL() string {
	if f.rules == nil {
		return ""
	}
	return f.rules.get().WebhookURL
}

// newCapacityController returns the term's capacity controller. It must not run before the term's loop is ready.
func (t *term) newCapacityController() *capacity.Controller {
	return capacity.New(capacity.Config{
		Rules:      t.opts.Capacity.currentRules,
		WebhookURL: t.opts.Capacity.currentWebhookURL,
		Offers:     t.opts.Machine.Offers,
		API:        t.controllerClient(core.CapacityUser, auth.Drain),
		Now:        time.Now,
		Log:        t.log,
		Snapshot:   func() *state.Snapshot { return t.loop.Snapshot() },
		Agents:     func(ctx context.Context) ([]inspect.Agent, error) { return t.drivers[core.Mesos].Agents(ctx) },
		Publish:    func(e core.Event) { t.front.api.Publish(t.id, 0, []core.Event{e}) },
	})
}

// startCapacity starts the term's capacity controller.
func (t *term) startCapacity() {
	setGauge := func(name string, value func(types.CapacitySignal) int) {
		t.front.metrics.SetGauge(name, func() (sum float64) {
			for _, signal := range t.front.current.CapacityReport().Signals {
				sum += float64(value(signal))
			}
			return sum
		})
	}

	setGauge("stadion.capacity.missing.gauge", func(s types.CapacitySignal) int { return s.Missing })
	setGauge("stadion.capacity.idle.gauge", func(s types.CapacitySignal) int { return s.Idle })
	t.front.metrics.SetGauge("stadion.capacity.problems.gauge",
		func() float64 { return float64(len(t.front.current.CapacityReport().Problems)) })

	t.scope.start(t.capacity.Run)
}

// withCapacity wraps an engine's loop.Caller so that launches are also reported to the capacity controller. It returns
// next unchanged if the engine is not Mesos or the controller is disabled.
func (t *term) withCapacity(engine core.Engine, next loop.Caller) loop.Caller {
	if engine != core.Mesos || t.opts.Capacity.rules == nil {
		return next
	}
	return capacityCaller{t.capacity, next}
}

// capacityCaller is a loop.Caller that reports calls to the capacity controller.
type capacityCaller struct {
	controller *capacity.Controller
	next       loop.Caller
}

// Send reports the calls to the capacity controller and passes them to the next caller.
func (c capacityCaller) Send(calls []offers.Call) {
	c.controller.RecordCalls(calls)
	c.next.Send(calls)
}

// CapacityReport implements marathonapi.CapacitySignals.
func (c *currentTerm) CapacityReport() types.CapacityReport {
	if t := c.term.Load(); t != nil {
		return t.capacity.Report()
	}
	return types.CapacityReport{Signals: []types.CapacitySignal{}}
}

// AgentsNeeded implements marathonapi.CapacitySignals.
func (c *currentTerm) AgentsNeeded(id core.PathID) map[string]int {
	if t := c.term.Load(); t != nil {
		return t.capacity.AgentsNeeded(id)
	}
	return nil
}
