package assess

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"stadion/core"
	"stadion/marathonapi/types"
	"stadion/offers"
)

// ephemeralData is the name of the check that finds data inside containers.
const ephemeralData = "ephemeral-data"

// These patterns and ports recognize a program that stores data.
var (
	storeName = regexp.MustCompile(`(^|[^a-z])(activemq|arangodb|artifactory|cassandra|clickhouse|cockroach|consul|couchbase|` +
		`couchdb|crate|drupal|elasticsearch|etcd|ghost|gitea|gitlab|gogs|grafana|graphite|hbase|influxdb|jenkins|kafka|mariadb|` +
		`minio|mongo|mssql|mysql|neo4j|nextcloud|nexus|opensearch|orientdb|owncloud|percona|postgis|postgres|postgresql|` +
		`prometheus|rabbitmq|redis|redmine|rethinkdb|riak|scylla|solr|sonarqube|timescale|valkey|vault|wordpress|zookeeper)` +
		`(db)?($|[^a-z])|(^|[-_])(db|database)$|^(docker-)?registry$`)
	// toolName matches the programs that are named after a store but only use it.
	toolName = regexp.MustCompile(`[-_](admin|agent|backup|cli|client|commander|connect|consumer|exporter|express|manager|` +
		`mirrormaker|producer|proxy|rest|runner|slave|template|ui|worker)$`)
	storeVariable = regexp.MustCompile(`(?i)^(M(YSQL|ARIADB)_(ROOT_PASSWORD|(ALLOW_EMPTY|RANDOM_ROOT)_\w*PASSWORD)|PGDATA|` +
		`\w+_INITDB_\w+|RABBITMQ_(ERLANG_COOKIE|DEFAULT_USER)|KAFKA_BROKER_ID|ZOO_MY_ID|(\w+_)?(DATA|STORAGE|UPLOADS?)_?(DIR|PATH))$`)
	storeText  = regexp.MustCompile(`\b(mongod|mysqld|redis-server)\b|--(data[-_.]?dir|dbpath)\b|sqlite3?:|jdbc:(h2|hsqldb):file`)
	storePorts = []int{1433, 1521, 2181, 3306, 5432, 5672, 5984, 6379, 7474, 9042, 9200, 26257, 27017}
)

func isStoreName(name string) bool { return storeName.MatchString(name) && !toolName.MatchString(name) }

// findStore returns the field that suggests that the program stores data, or "" if there is none.
func (s *subject) findStore() (field string) {
	for _, image := range s.images {
		if isStoreName(imageName(image.value)) {
			return image.field
		}
	}
	for _, t := range s.texts {
		if storeVariable.MatchString(t.variable) || storeText.MatchString(t.value) {
			return t.field
		}
	}
	for _, port := range offers.DeclaredPorts(s.spec) {
		if !s.isHostNetwork && slices.Contains(storePorts, port.Requested) {
			return "container.portMappings"
		}
	}
	// An ID such as /shop/db says too little, because the program can keep its data elsewhere.
	name := s.spec.SpecID().Name()
	if isStoreName(name) && !strings.HasSuffix(name, "db") {
		return "id"
	}
	return ""
}

// findScratchVolume returns the field and the path of a writable volume that is deleted with its container.
func (s *subject) findScratchVolume() (field, target string) {
	for _, p := range s.parameters {
		if (p.Key == "volume" || p.Key == "v") && !strings.Contains(p.Value, ":") {
			return parametersField + "." + p.Key, p.Value
		}
	}
	app, isApp := s.spec.(*core.App)
	if !isApp || app.Container == nil || app.IsResident() || len(s.artifacts)+len(s.volumes) > 0 {
		return "", ""
	}
	for _, v := range app.Container.Volumes {
		if v.HostPath != nil && !path.IsAbs(*v.HostPath) && v.Mode == "RW" {
			return "container.volumes", v.ContainerPath
		}
	}
	return "", ""
}

// checkEphemeralData reports data that is deleted together with the old instances. A host path does not rule that out,
// because it often holds only configuration.
func checkEphemeralData(in *inspection) {
	if in.entry.Kind == KindJob {
		return
	}
	const remedy = "Export the data before the move and import it afterwards, or confirm that the data may be lost."
	field, target := in.findScratchVolume()
	if field != "" {
		in.report(attention, field, fmt.Sprintf("The volume at %s is deleted with its container, so a move erases its data.",
			target), remedy)
		return
	}
	field = in.findStore()
	if field != "" && len(in.volumes) == 0 && !in.spec.IsResident() {
		in.report(attention, field, "The program appears to store data and has no persistent or external volume. A move "+
			"erases the data in its container.", remedy)
	}
}

// FindErasedData returns the findings about data that a move to either engine deletes together with the old instances
// of an app or pod. It returns nil if the definition shows no sign of such data.
func FindErasedData(spec core.RunSpec) []types.Finding {
	in := &inspection{subject: newSubject(spec), entry: &entry{Definition: &Definition{}}}
	checkEphemeralData(in)
	for n := range in.findings {
		in.findings[n].Name = ephemeralData
		in.findings[n].Reason = sanitize(in.findings[n].Reason)
	}
	return in.findings
}
