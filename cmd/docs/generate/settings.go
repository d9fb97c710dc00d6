package main

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/server/settings"
)

// flagList renders the reference of a node's flags, by group.
func flagList() (string, error) {
	flags, err := config.Settings()
	if err != nil {
		return "", err
	}
	var groups []string
	items := make(map[string]string)
	for _, f := range flags {
		if items[f.Group] == "" {
			groups = append(groups, f.Group)
		}
		items[f.Group] += item(f.Usage, f.Help)
	}
	for i, group := range groups {
		groups[i] = "### " + strings.TrimSuffix(group, ":") + "\n\n" + items[group]
	}
	return strings.Join(groups, "\n"), nil
}

// owners says, for each scope that CONFIG SET can change, what a value belongs to.
var owners = map[settings.Scope]string{
	settings.Cluster: "cluster", settings.ACL: "cluster", settings.Node: "node", settings.PerNode: "one node",
}

// runtimeTable renders the settings that CONFIG SET changes, sorted by owner and name.
func runtimeTable() (string, error) {
	list := slices.DeleteFunc(slices.Clone(settings.All()), func(d *settings.Setting) bool { return owners[d.Scope] == "" })
	slices.SortFunc(list, func(a, b *settings.Setting) int {
		return slices.Compare([]string{owners[a.Scope], a.Name}, []string{owners[b.Scope], b.Name})
	})
	var b strings.Builder
	b.WriteString("| setting | belongs to | default | values |\n|---|---|---|---|\n")
	for _, d := range list {
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", d.Name, owners[d.Scope], defaultText(d), valuesText(d))
	}
	return b.String(), nil
}

func defaultText(d *settings.Setting) string {
	canonical, _ := d.Parse(d.Default) // defaults are valid
	switch {
	case canonical == "":
		return "empty"
	case d.Kind == settings.Words: // too long for a column
		return "see its flag"
	case d.Kind == settings.Size:
		return sizeText(d.Encode(canonical))
	}
	return canonical
}

func valuesText(d *settings.Setting) string {
	format, noun := func(n int64) string { return strconv.FormatInt(n, 10) }, ""
	switch d.Kind {
	case settings.Bool, settings.Enum:
		return strings.Join(d.Choices, ", ")
	case settings.Size:
		format, noun = sizeText, "size, "
	case settings.Fraction:
		if d.Min == 0 {
			return "at least 0"
		}
		return "above 0, up to " + d.Decode(d.Max)
	case settings.Seconds:
		noun = "seconds, "
	case settings.Text, settings.Path, settings.Words:
		if d.Flag != nil {
			return "see its flag"
		}
		return "as in Redis"
	}
	if d.Max == math.MaxInt64 {
		return noun + "at least " + format(d.Min)
	}
	return noun + format(d.Min) + " to " + format(d.Max)
}

// sizeText formats a size with the largest unit that divides it.
func sizeText(n int64) string {
	unit := ""
	for _, larger := range []string{"kb", "mb", "gb"} {
		if n == 0 || n%1024 != 0 {
			break
		}
		n, unit = n/1024, larger
	}
	return strconv.FormatInt(n, 10) + unit
}
