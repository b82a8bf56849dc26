package retire

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"stadion/cmd/stadion/installation"
	"stadion/cmd/stadion/takeover"
	"stadion/leader/store"
)

// stepTimeout limits each step. It is longer than the time that systemd gives a unit to stop, and than Marathon needs to start.
const stepTimeout = 3 * time.Minute

// portsDropIn permits the server to listen on ports below firstUnprivilegedPort.
const (
	portsDropIn           = "/etc/systemd/system/" + installation.ServerUnit + ".d/marathon-ports.conf"
	firstUnprivilegedPort = 1024
)

// Options describes one run. The caller must hold the lock of setup.
type Options struct {
	Layout installation.Layout
	Store  *store.Store
	// Host is the name of this machine in the cluster, and HTTPSPort is the port of its server.
	Host      string
	HTTPSPort int
	// Source leads to Marathon. The credentials in its URL also serve to verify that clients are served.
	Source takeover.Source

	// Confirm asks the operator a question.
	Confirm func(ctx context.Context, question string) bool
	// AfterStep is called after each step that changes something, so that tests can kill the process there.
	AfterStep func()
	Out       io.Writer
}

// plan is the contents of installation.RetirementFile. Exactly one of Unit and Container is set.
type plan struct {
	Unit      unit                           `json:"unit,omitempty"`
	Container container                      `json:"container,omitzero"`
	Addresses installation.MarathonAddresses `json:"addresses"`
	// IsVerified is true once the server has served clients at the addresses. From then on, Marathon is never restored.
	IsVerified bool `json:"isVerified"`
}

// run holds the state of one run.
type run struct {
	Options
	plan
	certificate []byte // Marathon's chain and key in PEM format; nil unless it serves HTTPS
	sentProbes  int    // the number of requests that probe has sent since probeAll was last called
}

// step is one repeatable part of a run.
type step struct {
	title string
	run   func(context.Context) error
}

// Run retires Marathon on this machine. It can be repeated after any error or interruption.
func Run(ctx context.Context, o Options) error {
	zooKeeper, err := takeover.CheckRetirable(ctx, o.Store)
	if err != nil {
		return err
	}
	o.Source.ZooKeeper = cmp.Or(o.Source.ZooKeeper, zooKeeper)

	r := &run{Options: o}
	isContinued := o.Layout.Has(installation.RetirementFile)
	prepare := r.examine
	if isContinued {
		prepare = r.load
	}
	if err := prepare(ctx); err != nil {
		return err
	}

	if r.IsVerified {
		fmt.Fprintln(r.Out, "An earlier run has given Marathon's addresses to the server.")
		return r.finish(ctx, step{"Verifying that clients are served", r.awaitServer})
	}

	r.printPlan()
	if isContinued {
		fmt.Fprintln(r.Out, "An earlier run was interrupted, so Marathon may already be stopped. Answer no to restore it.")
	}
	if !r.Confirm(ctx, "Retire Marathon on this machine?") {
		if isContinued {
			return r.restore(ctx, errors.New("the retirement was not confirmed"))
		}
		return errors.New("the retirement was not confirmed, so nothing has been changed; answer yes, or add --yes")
	}

	if err := r.replaceMarathon(ctx); err != nil {
		return r.restore(ctx, err)
	}
	return r.finish(ctx)
}

// load reads the files that save has written.
func (r *run) load(context.Context) error {
	contents, err := r.Layout.Read(installation.RetirementFile)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(contents, &r.plan); err != nil {
		return fmt.Errorf("decode %s: %w", installation.RetirementFile, err)
	}

	if r.Addresses.HTTPS.Port != 0 {
		r.certificate, err = r.Layout.Read(installation.MarathonCertificateFile)
	}
	return err
}

// save stores the plan. The certificate comes first, because the plan refers to it.
func (r *run) save(context.Context) error {
	if r.certificate != nil {
		if err := r.Layout.Write(installation.MarathonCertificateFile, r.certificate, installation.ForServer); err != nil {
			return err
		}
	}

	contents, _ := json.Marshal(r.plan) // Strings, numbers and Booleans can always be encoded.
	return r.Layout.Write(installation.RetirementFile, contents, installation.RootOnly)
}

func (r *run) printPlan() {
	fmt.Fprintf(r.Out, "This command will:\n\n  - stop and disable Marathon, which runs as %s,\n", r.supervisor())
	fmt.Fprintln(r.Out, "  - restart the server on this machine, so that it also listens at Marathon's addresses, and")
	fmt.Fprintln(r.Out, "  - verify that clients are served at these addresses:")
	for _, u := range r.marathonURLs() {
		note := ""
		if u.Scheme == "https" {
			note = ", with Marathon's certificate"
		}
		fmt.Fprintf(r.Out, "      %s%s\n", u, note)
	}

	fmt.Fprint(r.Out, `
Tasks keep running, but requests can fail for a few seconds. If the verification fails, Marathon is restored.
If it succeeds, the way back ends for the whole cluster: "stadion takeover revert" will no longer work.
`)
}

// execute runs steps until one fails.
func (r *run) execute(ctx context.Context, steps ...step) error {
	for _, s := range steps {
		fmt.Fprintf(r.Out, "%s ...\n", s.title)
		stepCtx, cancel := context.WithTimeout(ctx, stepTimeout)
		err := s.run(stepCtx)
		cancel()
		if err != nil {
			return err
		}
		r.AfterStep()
	}
	return nil
}

// replaceMarathon runs the steps that restore can undo.
func (r *run) replaceMarathon(ctx context.Context) error {
	return r.execute(ctx,
		step{"Saving the plan", r.save},
		step{"Blocking a revert", r.record(takeover.Retiring)},
		step{"Preventing Marathon's restart", r.supervisor().block},
		step{"Stopping Marathon", r.supervisor().stop},
		step{"Giving Marathon's addresses to the server", r.addAddresses},
		step{"Restarting the server", r.restartServer},
		step{"Verifying that clients are served", r.verify})
}

// finish runs the given steps, and then those that follow the verification.
func (r *run) finish(ctx context.Context, steps ...step) error {
	steps = append(steps, step{"Disabling Marathon", r.supervisor().disable}, step{"Ending the way back", r.record(takeover.Retired)})
	if err := r.execute(ctx, steps...); err != nil {
		return fmt.Errorf("%w\nMarathon stays stopped; fix the cause and run this command again", err)
	}

	fmt.Fprint(r.Out, `
Marathon is retired on this machine, and Stadion serves its addresses. The takeover can no longer be reverted.
If Marathon still runs on other machines, repeat this command there. Remove Marathon from your configuration management too.
`)
	return nil
}

// restore undoes replaceMarathon, even if ctx has been canceled. It returns the cause together with the outcome.
func (r *run) restore(ctx context.Context, cause error) error {
	if ctx.Err() != nil {
		cause = errors.New("the retirement was interrupted")
	}
	ctx = context.WithoutCancel(ctx)

	// Marathon's clients need it most, so it is started even if the server has failed to restart.
	err := errors.Join(
		r.execute(ctx, step{"Restoring the server", r.removeAddresses}),
		r.execute(ctx, step{"Restoring Marathon", r.supervisor().restore}))
	if err == nil {
		err = r.execute(ctx,
			step{"Permitting a revert", r.record(takeover.NotRetired)},
			step{"Discarding the plan", r.discardPlan},
			step{"Verifying that clients are served", r.awaitMarathon})
	}

	if err != nil {
		return fmt.Errorf("%w\nThe previous state could not be restored, so clients of Marathon's address may not be served: %w\n"+
			"Fix the cause, and run this command again", cause, err)
	}
	return fmt.Errorf("%w\nThe previous state has been restored, and Marathon serves its addresses again", cause)
}

// record returns a step that stores the progress for the whole cluster.
func (r *run) record(progress takeover.Retirement) func(context.Context) error {
	return func(ctx context.Context) error { return takeover.SetRetirement(ctx, r.Store, r.Host, progress) }
}

// addAddresses makes the server listen at Marathon's addresses after its next start.
func (r *run) addAddresses(ctx context.Context) error {
	isPrivileged := func(a installation.ListenAddress) bool { return a.Port != 0 && a.Port < firstUnprivilegedPort }
	if isPrivileged(r.Addresses.HTTP) || isPrivileged(r.Addresses.HTTPS) {
		const text = "Marathon used a privileged port.\n[Service]\n" +
			"AmbientCapabilities=CAP_NET_BIND_SERVICE\nCapabilityBoundingSet=CAP_NET_BIND_SERVICE"
		if err := addDropIn(ctx, portsDropIn, text); err != nil {
			return err
		}
	}
	return r.Layout.SaveMarathonAddresses(r.Addresses)
}

// removeAddresses makes the server release Marathon's ports.
func (r *run) removeAddresses(ctx context.Context) error {
	if err := remove(r.Layout, installation.MarathonAddressesFile); err != nil {
		return err
	}
	if err := removeDropIn(ctx, portsDropIn); err != nil {
		return err
	}
	return r.restartServer(ctx)
}

func (r *run) restartServer(ctx context.Context) error {
	if err := installation.Systemctl(ctx, "stop", installation.ServerUnit); err != nil {
		return err
	}

	// An earlier exit must not count as a failure of this start. That includes the stop above: after an interrupted run, it can
	// reach a server that is still starting, which then exits with an error.
	r.Layout.ForgetExit(ctx, installation.ServerUnit)
	return installation.Systemctl(ctx, "start", installation.ServerUnit)
}

func (r *run) verify(ctx context.Context) error {
	if err := r.awaitServer(ctx); err != nil {
		return err
	}

	r.IsVerified = true
	return r.save(ctx)
}

func (r *run) discardPlan(context.Context) error {
	if err := remove(r.Layout, installation.RetirementFile); err != nil {
		return err
	}
	return remove(r.Layout, installation.MarathonCertificateFile)
}

// remove deletes a file unless it is already missing.
func remove(l installation.Layout, name string) error {
	if err := os.Remove(l.Path(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
