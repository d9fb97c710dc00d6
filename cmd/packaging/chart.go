package main

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
)

// The alert rules and the dashboard are in the chart because Helm reads no files outside it.
const (
	alertsFile    = "chart/monitoring/raftkv-alerts.yaml"
	dashboardFile = "chart/monitoring/raftkv-dashboard.json"
)

// writeChart is a reproducible equivalent of helm package.
func (r *release) writeChart() error {
	files, err := readTree("chart", "raftkv")
	if err != nil {
		return err
	}
	files = slices.DeleteFunc(files, file.isDir)
	for i, f := range files {
		if f.name == "raftkv/Chart.yaml" {
			files[i].data = bytes.ReplaceAll(f.data, []byte("0.0.0"), []byte(r.version))
		}
	}
	archive, err := r.tar(files)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(r.out, "raftkv-"+r.version+".tgz"), compress(archive), 0o644)
}

// writeCompose writes the Compose file, pinned to this release's image.
func (r *release) writeCompose() error {
	text, err := os.ReadFile("compose.yaml")
	if err != nil {
		return err
	}
	text = bytes.ReplaceAll(text, []byte("raftkv:latest"), []byte("raftkv:"+r.version))
	return os.WriteFile(filepath.Join(r.out, "compose.yaml"), text, 0o644)
}

// writeMonitoring copies the alert rules and the dashboard, for those who use neither Helm nor Debian.
func (r *release) writeMonitoring() error {
	for _, path := range []string{alertsFile, dashboardFile} {
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(r.out, filepath.Base(path)), text, 0o644); err != nil {
			return err
		}
	}
	return nil
}
