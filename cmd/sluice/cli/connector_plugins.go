package cli

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"sluice.io/sluice/internal/apitypes"
)

func (a *app) pluginsCommand(client clientFunc) *cobra.Command {
	var all bool
	c := &cobra.Command{
		Use:     "plugins [CLASS]",
		Short:   "List the available plugins, or the properties of one plugin",
		Args:    cobra.MaximumNArgs(1),
		Example: "  sluice connector plugins --all\n  sluice connector plugins LakehouseSink",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := client()
			if err != nil {
				return err
			}
			if len(args) == 1 {
				return a.pluginKeys(cmd, r, args[0])
			}

			var plugins []apitypes.Plugin
			if _, err := r.do(cmd.Context(), "GET", fmt.Sprintf("/connector-plugins?connectorsOnly=%t", !all), nil, &plugins); err != nil {
				return err
			}
			if a.output == "json" {
				return a.json(plugins)
			}

			var rows [][]string
			for _, p := range plugins {
				rows = append(rows, []string{p.Class, strings.ReplaceAll(p.Type, "_", " "), p.Version})
			}
			return a.columns([]string{"CLASS", "TYPE", "VERSION"}, rows)
		},
	}

	c.Flags().BoolVarP(&all, "all", "a", false, "also list converters, transformations and predicates")
	return c
}

func (a *app) pluginKeys(cmd *cobra.Command, r *restClient, class string) error {
	var raw json.RawMessage
	if _, err := r.do(cmd.Context(), "GET", "/connector-plugins/"+url.PathEscape(class)+"/config", nil, &raw); err != nil {
		return err
	}
	if a.output == "json" {
		return a.json(raw)
	}

	var keys []struct {
		Name     string  `json:"name"`
		Type     string  `json:"type"`
		Required bool    `json:"required"`
		Default  *string `json:"default_value"`
	}
	if err := json.Unmarshal(raw, &keys); err != nil {
		return fmt.Errorf("the node's response has no properties: %w", err)
	}

	var rows [][]string
	for _, k := range keys {
		value := "-"
		switch {
		case k.Required:
			value = "required"
		case k.Default != nil && *k.Default != "":
			value = *k.Default
		}
		rows = append(rows, []string{k.Name, strings.ToLower(k.Type), value})
	}

	return a.columns([]string{"KEY", "TYPE", "DEFAULT"}, rows)
}

func (a *app) loggersCommand(client clientFunc) *cobra.Command {
	var node bool
	c := &cobra.Command{
		Use:     "loggers [NAME [LEVEL]]",
		Short:   "Show log levels, or change one without a restart",
		Args:    cobra.MaximumNArgs(2),
		Example: "  sluice connector loggers\n  sluice connector loggers worker debug",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := client()
			if err != nil {
				return err
			}

			if len(args) == 2 {
				scope := "cluster"
				if node {
					scope = "worker"
				}

				level := strings.ToUpper(args[1])
				if _, err := r.do(cmd.Context(), "PUT", "/admin/loggers/"+url.PathEscape(args[0])+"?scope="+scope, map[string]string{"level": level},
					nil); err != nil {
					return err
				}
				if a.output == "json" {
					return a.json(map[string]string{"logger": args[0], "level": level})
				}

				_, err := fmt.Fprintf(a.Out, "%s: %s\n", args[0], level)
				return err
			}

			type logger struct {
				Level string `json:"level"`
			}
			all := map[string]logger{}

			if len(args) == 1 {
				var one logger
				if _, err := r.do(cmd.Context(), "GET", "/admin/loggers/"+url.PathEscape(args[0]), nil, &one); err != nil {
					return err
				}
				all[args[0]] = one
			} else if _, err := r.do(cmd.Context(), "GET", "/admin/loggers", nil, &all); err != nil {
				return err
			}

			if a.output == "json" {
				return a.json(all)
			}
			var rows [][]string
			for _, name := range slices.Sorted(maps.Keys(all)) {
				rows = append(rows, []string{name, all[name].Level})
			}
			return a.columns([]string{"LOGGER", "LEVEL"}, rows)
		},
	}

	c.Flags().BoolVar(&node, "node", false, "set the level only on the node at --url")
	return c
}
