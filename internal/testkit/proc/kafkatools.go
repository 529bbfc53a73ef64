package proc

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/ports"
)

// jarsIn returns the folder that a variable names, or skips the test.
func jarsIn(tb testing.TB, variable string) string {
	tb.Helper()
	libs := os.Getenv(variable)
	if libs == "" {
		tb.Skipf("SKIPPED: %s does not name a folder with jars; .ci/run full sets it", variable)
	}
	return libs
}

func writeProperties(tb testing.TB, path string, lines ...string) {
	tb.Helper()
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		tb.Fatal(err)
	}
}

// StartOldestKafka starts a broker of the oldest supported release, with the ZooKeeper that it needs. properties are further lines of its
// configuration.
func StartOldestKafka(tb testing.TB, properties ...string) *Kafka {
	tb.Helper()
	address, zooKeeperPort := ports.Address(tb), strconv.Itoa(ports.Free(tb))
	k := &Kafka{Addr: address, listens: address, dir: tb.TempDir(), libs: jarsIn(tb, "SLUICE_OLDEST_KAFKA")}

	zooKeeper := filepath.Join(k.dir, "zookeeper.properties")
	writeProperties(tb, zooKeeper, "dataDir="+filepath.Join(k.dir, "zookeeper"), "clientPortAddress=127.0.0.1", "clientPort="+zooKeeperPort,
		"admin.enableServer=false")
	Start(tb, "zookeeper", nil, "java", "-Xmx128m", "-cp", filepath.Join(k.libs, "*"), "org.apache.zookeeper.server.ZooKeeperServerMain",
		zooKeeper)

	writeProperties(tb, filepath.Join(k.dir, "kafka.properties"), append(properties, "broker.id=1", "listeners=PLAINTEXT://"+address,
		"zookeeper.connect=127.0.0.1:"+zooKeeperPort, "zookeeper.connection.timeout.ms=120000", "log.dirs="+filepath.Join(k.dir, "log"),
		"offsets.topic.replication.factor=1", "offsets.topic.num.partitions=2", "transaction.state.log.replication.factor=1",
		"transaction.state.log.min.isr=1", "transaction.state.log.num.partitions=2", "log.cleaner.dedupe.buffer.size=16777216",
		"auto.create.topics.enable=false")...)
	k.Restart(tb)
	return k
}

// StartMirrorMaker starts MirrorMaker 2, which copies all topics from the cluster that it calls east to the one that it calls west.
// properties are further lines of its configuration.
func StartMirrorMaker(tb testing.TB, east, west *Kafka, properties ...string) *Process {
	tb.Helper()
	libs, path := jarsIn(tb, "SLUICE_MIRROR_MAKER"), filepath.Join(tb.TempDir(), "mm2.properties")
	for _, topic := range []string{"", "checkpoints.topic.", "heartbeats.topic.", "offset-syncs.topic.", "offset.storage.", "status.storage.",
		"config.storage."} {
		properties = append(properties, topic+"replication.factor=1")
	}

	writeProperties(tb, path, append(properties, "clusters=east,west", "east.bootstrap.servers="+east.Addr,
		"west.bootstrap.servers="+west.Addr, "east->west.enabled=true", "emit.heartbeats.enabled=false", "offset.storage.partitions=1",
		"status.storage.partitions=1", "plugin.discovery=service_load", "west.plugin.discovery=service_load")...)
	return Start(tb, "mirror-maker", nil, "java", "-Xmx512m", "-cp", filepath.Join(libs, "*"), "org.apache.kafka.connect.mirror.MirrorMaker",
		path, "--clusters", "west")
}
