package evolve

import (
	"slices"
	"unsafe"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
)

// Sparse documents have a shape for almost every row, and their table may have thousands of columns. Plans therefore share what does not
// depend on the shape, and their cache is limited by its size.
const maxPlans, maxPlanCells = 4096, 1 << 18

// keep adds a plan to a cache.
func (c *Columns) keep(plans map[*connectors.Shape]*Plan, sh *connectors.Shape, p *Plan) {
	if len(plans) > maxPlans || len(plans)*len(c.Source) > maxPlanCells {
		clear(plans)
	}
	plans[sh] = p
}

// emptyPlan returns the plan of a shape without columns. Its slices must not be changed.
func (c *Columns) emptyPlan() *Plan {
	if n := len(c.Source); c.empty == nil || c.empty.gen != c.Gen {
		c.empty = &Plan{gen: c.Gen, Src: slices.Repeat([]int32{-1}, n), Mask: make([]uint32, n), From: make([]schema.Type, n)}
		for i := range c.Source {
			c.empty.Mask[i] = Direct(c.Source[i].Type)
		}
	}
	return c.empty
}

// extendEmptyPlan keeps the empty plan valid if the only change since it was made is the last column. Otherwise each new name would cost
// an allocation for all columns.
func (c *Columns) extendEmptyPlan() {
	old := c.empty
	if old == nil || old.gen != c.Gen-1 || len(old.Src) != len(c.Source)-1 {
		return
	}

	mask := Direct(c.Source[len(c.Source)-1].Type)
	c.empty = &Plan{gen: c.Gen, Src: append(old.Src, -1), Mask: append(old.Mask, mask), From: append(old.From, schema.Type{})}
}

// hintBits is the logarithm of the number of Columns.hints.
const hintBits = 11

// find looks a name of a shape up in c.by. The shapes of a decoder share the memory of their names, so a name's address usually tells its
// column, which saves hashing it.
func (c *Columns) find(name string) (col int, ok bool) {
	address := uint64(uintptr(unsafe.Pointer(unsafe.StringData(name))))
	hint := &c.hints[address*0x9e3779b97f4a7c15>>(64-hintBits)]
	if guess := int(*hint) - 1; guess >= 0 && guess < len(c.Source) && c.Source[guess].Source == name {
		return guess, true
	}

	col, ok = c.by[name]
	if ok {
		*hint = uint16(col + 1)
	}
	return col, ok
}

func (c *Columns) plan(sh *connectors.Shape, key bool) *Plan {
	empty := c.emptyPlan()
	p := &Plan{gen: c.Gen, untyped: sh.Types == nil, Whole: true, Src: slices.Clone(empty.Src), Mask: empty.Mask, From: empty.From}
	if !p.untyped {
		p.From = make([]schema.Type, len(c.Source))
	}
	if !p.untyped || len(sh.Declared) > 0 {
		p.Mask = slices.Clone(p.Mask)
	}

	if len(c.policy.Include)+len(c.policy.Exclude) > 0 || c.policy.Held != nil {
		for i := range p.Src {
			if c.leftOut(c.Source[i].Source, key, sh) {
				p.Src[i] = LeftOut
			}
		}
	}

	for i, name := range sh.Names {
		k, ok := c.find(name)
		if ok && p.Src[k] == LeftOut {
			continue
		}

		if !ok {
			if p.untyped && c.wanted(name, key, sh) {
				p.open = append(p.open, int32(i))
			}
			continue
		}

		p.Src[k] = int32(i)
		if sh.Types != nil {
			p.From[k] = sh.Types[i]
			if sh.Types[i].Kind == schema.Decimal && sh.Types[i].Equal(c.Source[k].Type) {
				p.Mask[k] = 1 << schema.Decimal
			}
		} else if t := sh.Declared[name].Type; t.Kind == schema.Decimal && t.Equal(c.Source[k].Type) {
			p.Mask[k] = 1 << schema.Decimal
		}
	}

	if c.policy.CarryAbsent || c.policy.Drop == Ignore {
		for _, s := range p.Src {
			p.Whole = p.Whole && s != -1
		}
	}
	return p
}
