package json

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/document"
	"github.com/raftkv/raftkv/resp"
)

// replyFormat is the argument of FORMAT, which selects how a reply represents values.
type replyFormat string

const (
	asString    replyFormat = "STRING"  // all matches in one text
	asStrings   replyFormat = "STRINGS" // a text for each match
	expandedTop replyFormat = "EXPAND1" // likewise, but null, booleans and numbers as RESP3
	expanded    replyFormat = "EXPAND"  // everything as RESP3
)

func parseReplyFormat(arg []byte) (replyFormat, error) {
	switch f := replyFormat(arg); f {
	case asString, asStrings, expandedTop, expanded:
		return f, nil
	}
	return "", errReplyFormat
}

// printer returns a Printer for a reply.
func (c *call) printer(f document.Format) document.Printer {
	return document.Printer{Format: f, Meter: &c.meter, MaxLen: command.MaxReply}
}

// writeText replies with the text of p.
func (c *call) writeText(p *document.Printer) error {
	text, ok := p.Text()
	if !ok {
		return resp.ErrReplyTooLong
	}
	c.w.Bulk(text)
	return c.countReply(len(text))
}

// countReply adds to the size of the reply, and fails if that is too long. The size does not depend on the Writer.
func (c *call) countReply(bytes int) error {
	if c.replied += bytes + command.BulkOverhead; c.replied > command.MaxReply {
		return resp.ErrReplyTooLong
	}
	if !c.meter.Spend(1 + command.CopySteps(bytes)) {
		return errTooMuchWork
	}
	return nil
}

// writeAs replies with v in a format other than asString.
func (c *call) writeAs(format replyFormat, space document.Format, v document.Value) error {
	if format == expanded || format == expandedTop && v.Kind() < document.String {
		return c.writeTree(v, false)
	}
	p := c.printer(space)
	p.Value(v)
	defer p.Release()
	return c.writeText(&p)
}

// writeTree replies with the structure of v. If bracketed is set, it uses only the types of RESP2, as JSON.RESP does.
func (c *call) writeTree(v document.Value, bracketed bool) error {
	c.meter.Spend(2 + v.ScanSteps())
	if err := c.countReply(len(v.Text())); err != nil {
		return err
	}
	switch kind := v.Kind(); {
	case kind == document.Array && bracketed:
		c.w.Array(1 + v.Len())
		c.w.Simple("[")
	case kind == document.Object && bracketed:
		c.w.Array(1 + 2*v.Len())
		c.w.Simple("{")
	case kind == document.Bool && bracketed:
		c.w.Simple(string(v.AppendJSON(nil)))
	case kind == document.Array:
		c.w.Array(v.Len())
	case kind == document.Object:
		c.w.Map(v.Len())
	default:
		writeScalar(c.w, v)
	}
	for e := range v.Elements() {
		if err := c.writeTree(e, bracketed); err != nil {
			return err
		}
	}
	for name, m := range v.Members() {
		c.w.Bulk(name)
		c.replied += len(name)
		if err := c.writeTree(m, bracketed); err != nil {
			return err
		}
	}
	return nil
}

func writeScalar(w *resp.Writer, v document.Value) {
	switch n, isInt := v.Int(); {
	case isInt:
		w.Int(n)
	case v.IsNumber():
		w.Double(v.Float())
	case v.Kind() == document.String:
		w.Bulk(v.Text())
	case v.Kind() == document.Bool:
		w.Bool(v.Bool())
	default:
		w.Null()
	}
}
