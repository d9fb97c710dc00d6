package monitoring

import (
	"encoding/json"
	"image"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

type panel struct {
	ID          int
	Type, Title string
	GridPos     struct{ X, Y, W, H int }
	Datasource  struct{ UID string }
	Targets     []struct{ Expr, LegendFormat string }
	FieldConfig struct{ Defaults struct{ Unit string } }
	Panels      []panel // of a collapsed row
}

func readPanels(t *testing.T) []panel {
	t.Helper()
	var dashboard struct{ Panels []panel }
	proc.Must(t, json.Unmarshal([]byte(readFile(t, dashboardFile)), &dashboard))
	if len(dashboard.Panels) == 0 {
		t.Fatal("there are no panels")
	}
	return dashboard.Panels
}

func (p *panel) bounds() image.Rectangle {
	return image.Rect(0, 0, p.GridPos.W, p.GridPos.H).Add(image.Pt(p.GridPos.X, p.GridPos.Y))
}

func TestDashboardPanels(t *testing.T) {
	const gridColumns = 24
	panels := readPanels(t)
	for _, row := range panels {
		panels = append(panels, row.Panels...)
	}
	for i, p := range panels {
		if p.bounds().Empty() || p.bounds().Max.X > gridColumns {
			t.Errorf("%s is not on the grid: %v", p.Title, p.bounds())
		}
		for _, other := range panels[:i] {
			if p.ID == other.ID || p.bounds().Overlaps(other.bounds()) {
				t.Errorf("%s has the ID or the place of %s", p.Title, other.Title)
			}
		}
		if p.Type != "row" && (len(p.Targets) == 0 || p.FieldConfig.Defaults.Unit == "" || p.Datasource.UID != "${datasource}") {
			t.Errorf("%s lacks a query, a unit or the data source variable", p.Title)
		}
		for _, target := range p.Targets {
			wantScoped(t, target.Expr, `raftkv_cluster="$cluster"`)
		}
	}
}
