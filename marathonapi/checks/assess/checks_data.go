package assess

import (
	"fmt"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/core/lazyregexp"
	"stadion/marathonapi/checks/mounts"
	"stadion/offers"
)

// These patterns and ports recognize a program that stores data.
var (
	storeName = lazyregexp.New(`(^|[^a-z])(` + strings.Join(storeNames, "|") + `)(db)?($|[^a-z])|^(docker-)?registry$`)
	// databaseName applies only to images. An ID such as /shop/db says too little, because the app can be a proxy.
	databaseName = lazyregexp.New(`(^|[-_])(db|database)$`)
	// toolName matches the programs that are named after a store but only use it.
	toolName = lazyregexp.New(`[-_](admin|agent|backup|cli|client|commander|connect|consumer|curator|exporter|express|head|` +
		`hq|manager|mirrormaker|monitor|producer|proxy|rest|runner|slave|template|ui|worker)$`)
	storeVariable = lazyregexp.New(`(?i)^(M(YSQL|ARIADB)_(ROOT_PASSWORD|(ALLOW_EMPTY|RANDOM_ROOT)_\w*PASSWORD)|PGDATA|` +
		`\w+_INITDB_\w+|RABBITMQ_(ERLANG_COOKIE|DEFAULT_USER)|KAFKA_BROKER_ID|ZOO_MY_ID|(\w+_)?(DATA|STORAGE|UPLOADS?)_?(DIR|PATH))$`)
	storeText = lazyregexp.New(`\b(mongod|mysqld|redis-server|initdb|pg_ctl|jupyter[ -](lab|notebook))\b|` +
		`--(data[-_.]?dir|dbpath)\b|sqlite3?:|\.sqlite3?\b|jdbc:(h2|hsqldb):file`)
	storePorts = []int{1433, 1521, 2181, 2379, 3306, 5432, 5672, 5984, 6379, 7474, 7687, 8529, 8983, 9042, 9092, 9160, 9200, 9300,
		26257, 27017, 28015, 61616}
)

// storeNames lists programs that keep data on their local disk by default: databases, brokers, servers for files and
// artifacts, monitoring systems, content management systems, and workspaces in which users edit files.
var storeNames = strings.Fields(`
	aerospike arango blazegraph cassandra clickhouse cockroach consul couchbase couchdb crate db2 dgraph elasticsearch etcd
	firebird fuseki graphdb hbase influx janusgraph mariadb meilisearch mongo mssql mysql neo4j openldap opensearch opentsdb
	oracle-xe orientdb percona postgis postgres postgresql questdb redis rethinkdb riak scylla solr timescale typesense valkey
	vault virtuoso zookeeper
	activemq beanstalkd emqx kafka mosquitto nsqd pulsar rabbitmq vernemq
	artifactory bitbucket chartmuseum datanode gerrit gitea gitlab gogs jenkins minio namenode nexus sftp sonarqube teamcity
	verdaccio vsftpd
	elk grafana graphite graylog loki metabase prometheus splunk victoria-metrics
	confluence dokuwiki drupal etherpad geoserver ghost jira joomla mattermost mediawiki nextcloud owncloud redmine wordpress
	cloud9 code-server jupyter jupyterhub jupyterlab nifi node-red notebook openrefine rstudio theia vscode zeppelin`)

func isStoreName(name string) bool { return storeName.MatchString(name) && !toolName.MatchString(name) }

// findStore returns the field that suggests that the program stores data, or "" if there is none.
func (s *subject) findStore() (field string) {
	for _, image := range s.images {
		name := imageName(image.Value)
		if isStoreName(name) || databaseName.MatchString(name) {
			return image.Field
		}
	}

	for _, t := range s.texts {
		if storeVariable.MatchString(t.Variable) || storeText.MatchString(t.Value) {
			return t.Field
		}
	}

	for _, port := range offers.DeclaredPorts(s.spec) {
		if !s.isHostNetwork && slices.Contains(storePorts, port.Requested) {
			return "container.portMappings"
		}
	}
	for _, port := range core.HostPorts(s.spec) {
		if s.isHostNetwork && slices.Contains(storePorts, port) {
			return "portDefinitions"
		}
	}

	if isStoreName(s.spec.SpecID().Name()) {
		return "id"
	}
	return ""
}

// findScratchVolume returns the field and the path of a writable volume that is deleted with its container.
func (s *subject) findScratchVolume() (field, target string) {
	for _, p := range s.parameters {
		if p.Key == "volume" && !strings.Contains(p.Value, ":") {
			return discovery.ParametersField + "." + p.Key, p.Value
		}
	}

	// An app with a durable volume probably keeps its data there.
	if s.spec.IsResident() || len(s.volumes) > 0 {
		return "", ""
	}
	for _, m := range mounts.FindUnprovided(s.spec) {
		if m.IsWritable {
			return "container.volumes", m.ContainerPath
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

// DescribeErasedData returns sentences about the data that a move to either engine deletes together with the old
// instances of an app or pod. It returns "" if the definition shows no sign of such data.
func DescribeErasedData(spec core.RunSpec) string {
	in := &inspection{subject: newSubject(spec), entry: &entry{Definition: &Definition{}}}
	checkEphemeralData(in)
	if len(in.findings) == 0 {
		return ""
	}
	return sanitize(in.findings[0].Reason)
}
