package node

import (
	"context"
	"errors"

	"sluice.io/sluice/api"
	"sluice.io/sluice/cmd/sluice/database"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/connectors/schemaregistry"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
)

// serveExplorer shows topics, records and the tables of databases to those who set up a connector. Records are rows, and follow
// the rules of queries.
func (n *Node) serveExplorer() {
	n.api.Explore(api.Explorer{
		May:     anonymousAccess(n.o.Settings),
		Tables:  n.connectors.DatabaseTables,
		FromURL: sourceFromURL,
		LakeURL: n.ownLakeURL,
		Topics: func(ctx context.Context, overrides map[string]string) ([]api.Topic, error) {
			client, err := n.clients.with(ctx, overrides)
			if err != nil {
				return nil, err
			}
			topics, err := client.MatchingTopics(ctx, ".*")
			return convertAll(topics, func(t kafka.Topic) api.Topic { return api.Topic{Name: t.Name, Partitions: t.Partitions} }), err
		},
		IsDenied: func(ctx context.Context, overrides map[string]string, topic string) bool {
			client, err := n.clients.with(ctx, overrides)
			if err != nil {
				return false
			}
			_, err = client.Topics(ctx, topic)
			return errors.Is(err, kafka.ErrAuthorization)
		},
		Forecast: func(ctx context.Context, sink *config.Sink) (*apitypes.Forecast, error) {
			return withOwnFormats(func(all *cdc.Registry) (*apitypes.Forecast, error) { return n.connectors.Forecast(ctx, all, sink) })
		},
		Sample: func(ctx context.Context, sink *config.Sink, topic string) (any, error) {
			if n.o.Settings.Queries == "false" {
				return nil, cluster.Errorf(cluster.ErrInvalid, "%w", errQueriesOff)
			}
			return withOwnFormats(func(all *cdc.Registry) (any, error) { return n.connectors.Sample(ctx, all, sink, topic) })
		},
	})
}

// withOwnFormats calls sample with formats that have their own clients of schema registries. Those of the tasks would keep a client for
// every draft of a configuration.
func withOwnFormats[T any](sample func(*cdc.Registry) (T, error)) (result T, err error) {
	registries := schemaregistry.New()
	defer registries.Close()

	all := formats.Default()
	if err := registries.Register(all); err != nil {
		return result, err
	}
	return sample(all)
}

// sourceFromURL implements api.Explorer.FromURL.
func sourceFromURL(url string) (props map[string]string, remarks []string, err error) {
	s, err := database.FromRemoteURL(url)
	if err != nil {
		return nil, nil, err
	}
	return s.Config, s.Remarks, nil
}

// ownLakeURL implements api.Explorer.LakeURL.
func (n *Node) ownLakeURL(ctx context.Context) (string, error) {
	if n.o.Settings.LakeURL == "" {
		return "", nil
	}
	bucket, err := n.connectors.Lake(ctx, n.o.Settings.LakeURL)
	if err != nil {
		return "", err
	}
	return bucket.URL(), nil
}
