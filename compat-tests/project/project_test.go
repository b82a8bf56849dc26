package project

import (
	"crypto/rand"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }

func TestProject(t *testing.T) {
	s := newShop(t)

	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"deploy and migrate", s.deploy},
		{"change the configuration file", s.changeConfiguration},
		{"release a new tag", s.releaseTag},
		{"stop a faulty release", s.stopFaultyRelease},
		{"prune a removed file", s.prune},
		{"rotate the password", s.rotatePassword},
		{"grow the database", s.grow},
		{"shrink the database", s.shrink},
		{"restart the database", s.restart},
		{"dump the database", s.dump},
		{"restore the dump", s.restore},
		{"delete everything", s.delete},
	} {
		if !t.Run(step.name, step.run) {
			return
		}
	}
	s.guide.checkFinished(t)
}

func (s *shop) deploy(t *testing.T) {
	s.follow(t, "stadion secret set", "openssl rand -hex 16", "echo $FIRST_PASSWORD")
	s.orders++

	s.expect(t, "GET /", "Welcome to the shop")
	s.expect(t, "GET /visits", "Visits: 1")
	s.expect(t, "GET /visits", "Visits: 2")
	s.placeOrder(t)

	harness.Await(t, requestTimeout, "the worker has handled the order", func() (bool, string) {
		log, _ := s.try("stadion logs /$STAGE/shop/worker")
		return strings.Contains(log, "Sent the receipt for order 2"), log
	})

	if s.laptop != nil {
		s.laptop.checkPrivateVolumes(t)
	}
}

func (s *shop) changeConfiguration(t *testing.T) {
	before := s.databaseTask(t)
	s.follow(t, "nginx.conf")

	s.placeOrder(t)
	if after := s.databaseTask(t); after != before {
		t.Errorf("the release replaced the database's task %s with %s", before, after)
	}
}

// releaseTag checks that a good release of the web app and the worker is quiet.
func (s *shop) releaseTag(t *testing.T) {
	const maxLines = 15
	if s.laptop == nil {
		t.Skip("the test cannot push a tag to the registry of an existing cluster")
	}

	s.run(t, "docker tag $IMAGE:$TAG $IMAGE:next")
	s.env = append(s.env, "TAG=next")
	output := s.run(t, "stadion deploy apps --prune /$STAGE/shop --yes --var-file environments/$STAGE.yaml --var tag=next "+
		"--var nginx_conf=@nginx.conf --steady 2s")
	if strings.Count(strings.TrimSpace(output), "\n") >= maxLines || strings.Contains(output, "warning") {
		t.Errorf("the release printed more than %d lines or a warning:\n%s", maxLines, output)
	}
	s.placeOrder(t)
}

// stopFaultyRelease checks that a missing variable and a failed migration each stop the release script before it changes an app.
func (s *shop) stopFaultyRelease(t *testing.T) {
	for fault, want := range map[string]string{
		`sed -i /^domain:/d environments/$STAGE.yaml`:  `(?s)nginx.yaml.*domain`,
		`sed -i 's/migrate.py/missing.py/' release.sh`: `can't open file .*missing.py`,
	} {
		requireOutput(t, s.run(t, `rm -rf ../faulty; cp -r . ../faulty; cd ../faulty
			sed -i 's/Everything must go/Closed/' nginx.conf; `+fault+`
			! sh release.sh $STAGE $TAG`), want)
		s.expect(t, "GET /", "Everything must go")
	}
}

// prune checks that an app is deleted when its file is removed, but not while its file is unreadable.
func (s *shop) prune(t *testing.T) {
	const deploy = "stadion deploy apps --prune /$STAGE/shop --yes --var-file environments/$STAGE.yaml --var tag=$TAG " +
		"--var nginx_conf=@nginx.conf"

	requireOutput(t, s.run(t, "echo '{' >>apps/worker.yaml; ! "+deploy), "worker.yaml")
	requireOutput(t, s.run(t, "stadion list /$STAGE"), "/shop/worker")

	s.run(t, "rm apps/worker.yaml; "+deploy)
	if apps := s.run(t, "stadion list /$STAGE"); strings.Contains(apps, "/shop/worker") {
		t.Error("the worker still exists without its file")
	}
	s.placeOrder(t)
}

func (s *shop) rotatePassword(t *testing.T) {
	harness.WriteFile(t, filepath.Join(s.dir, "password"), `it's "$new" \ `+rand.Text()+"\n")
	s.follow(t, "rotate-password.sh", "openssl rand -hex 16", "cat password")
	s.placeOrder(t)

	// The secret of the backup server still has the first password.
	requireOutput(t, s.runWithBackupPassword(t, "! psql -U shop -h $STAGE-shop-db"+vipZone+" -l"), "password authentication failed")
}

func (s *shop) grow(t *testing.T) { s.resize(t, s.adapt(s.guide.next(t, "db_mem: 384")), 384) }

func (s *shop) shrink(t *testing.T) {
	s.resize(t, "stadion deploy apps/stores --var-file environments/$STAGE.yaml --var db_cpus=0.1 --var db_mem=192", 192)
}

// resize runs a command that must restart the database with mem MiB of memory.
func (s *shop) resize(t *testing.T, command string, mem int) {
	s.replaceDatabase(t, command)

	if s.laptop != nil {
		s.laptop.checkMemoryLimit(t, mem)
	}
}

func (s *shop) restart(t *testing.T) { s.replaceDatabase(t, "stadion restart /$STAGE/shop/db --yes") }

// replaceDatabase runs a command that must give the database a new task, with the data and after a clean shutdown.
func (s *shop) replaceDatabase(t *testing.T, command string) {
	before := s.databaseTask(t)
	s.run(t, command+" --steady 2s")
	s.placeOrder(t)

	if s.databaseTask(t) == before {
		t.Errorf("the database still has the task %s", before)
	}
	requireOutput(t, s.run(t, "stadion logs /$STAGE/shop/db"), "database system was shut down at")
}

func (s *shop) dump(t *testing.T) {
	log := s.follow(t, "/shop/dump")
	s.day = requireOutput(t, log, `Saved the dump as the database (\w{3})`)[1]

	// The command also leaves a private directory in its sandbox, which checkDataIsGone must be able to remove.
	query := "psql -U shop -h $STAGE-shop-backup" + vipZone + " -c 'TABLE orders' " + s.day
	rows := s.runWithBackupPassword(t, `umask 077; mkdir -p \$MESOS_SANDBOX/private/files; `+query)
	requireOutput(t, rows, fmt.Sprintf(`\(%d rows\)`, s.orders))
}

func (s *shop) restore(t *testing.T) {
	dumped := s.orders
	s.placeOrder(t)

	s.follow(t, "restore.yaml", "day=thu", "day="+s.day)

	s.orders = dumped
	s.placeOrder(t)
}

func (s *shop) delete(t *testing.T) {
	s.follow(t, "stadion secret delete")

	harness.Await(t, cleanupTimeout, "no app, job, secret or volume remains", func() (bool, string) {
		lists, err := s.try("stadion list; stadion job list; stadion secret list; stadion volume list")
		return err == nil && !strings.Contains(lists, s.stage), lists
	})
	if s.laptop != nil {
		s.laptop.checkDataIsGone(t)
	}
}

// placeOrder writes an order, and checks that all earlier orders still exist.
func (s *shop) placeOrder(t *testing.T) {
	t.Helper()
	s.orders++
	s.expect(t, "POST /orders", `Thank you for order \d+`)
	s.expect(t, "GET /orders", fmt.Sprint("Orders: ", s.orders))
}

func (s *shop) runWithBackupPassword(t *testing.T, command string) string {
	t.Helper()
	return s.run(t, `stadion run --from /$STAGE/shop/backup -- "export PGPASSWORD=\$POSTGRES_PASSWORD; `+command+`"`)
}

// databaseTask returns the ID of the database's task.
func (s *shop) databaseTask(t *testing.T) string {
	t.Helper()
	tasks, err := s.try("stadion task list /$STAGE/shop/db --output json")
	if err != nil {
		t.Fatalf("list the tasks: %v\n%s", err, tasks)
	}
	return requireOutput(t, tasks, `\w+_shop_db\.instance-[\w-]+\._app\.\d+`)[0]
}

// requireOutput returns the first match of a regular expression, with its groups.
func requireOutput(t *testing.T, output, pattern string) []string {
	t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(output)
	if match == nil {
		t.Fatalf("the output does not match %s:\n%s", pattern, output)
	}
	return match
}
