package terminal

import "slices"

const columnGap = 2

// A Column describes one column of a Table.
type Column struct {
	Title string
	Right bool // align to the right, as for numbers
	// Optional marks a column that is omitted if the table is too wide. The highest value goes first.
	Optional int
}

// A Table aligns rows under column titles.
type Table struct {
	Columns []Column
	rows    [][]Line
}

// Add appends a row. Missing cells at its end are shown as dashes.
func (t *Table) Add(cells ...Line) {
	for len(cells) < len(t.Columns) {
		cells = append(cells, Dim.Text("-"))
	}
	t.rows = append(t.rows, cells)
}

// Lines returns the titles and the rows. It omits optional columns until the table fits the given
// width; if that is not enough, the lines are wider.
func (t *Table) Lines(columns int) []Line {
	var titles []Line
	var shown []int
	widths, total := make([]int, len(t.Columns)), -columnGap
	for i, c := range t.Columns {
		titles, shown = append(titles, Dim.Text(c.Title)), append(shown, i)
		widths[i] = titles[i].Width()
		for _, row := range t.rows {
			widths[i] = max(widths[i], row[i].Width())
		}
		total += widths[i] + columnGap
	}
	for total > columns {
		drop := slices.MaxFunc(shown, func(a, b int) int { return t.Columns[a].Optional - t.Columns[b].Optional })
		if t.Columns[drop].Optional == 0 {
			break
		}
		shown, total = slices.DeleteFunc(shown, func(i int) bool { return i == drop }), total-widths[drop]-columnGap
	}
	var lines []Line
	for _, row := range slices.Concat([][]Line{titles}, t.rows) {
		var line Line
		end := 0
		for _, i := range shown {
			start := end
			if t.Columns[i].Right {
				start += widths[i] - row[i].Width()
			}
			line, end = Join(line, Space(start-line.Width()), row[i]), end+widths[i]+columnGap
		}
		lines = append(lines, line)
	}
	return lines
}
