package tabletask

import (
	"testing"

	"go.uber.org/goleak"

	"sluice.io/sluice/internal/cluster"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const topic = "shop.public.orders"

func connector(name string, extra ...string) cluster.Connector {
	conf := map[string]string{
		"connector.class":                "LakehouseSink",
		"topics":                         "shop.public.orders",
		"lake.url":                       "mem://lake",
		"commit.interval.ms":             "50",
		"cdc.format":                     "debezium",
		"value.converter.schemas.enable": "false",
	}

	for i := 0; i+1 < len(extra); i += 2 {
		conf[extra[i]] = extra[i+1]
	}
	return cluster.Connector{Name: name, Config: conf, Target: cluster.TargetRunning, Version: 1}
}
