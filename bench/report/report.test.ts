import { describe, expect, it } from 'vitest'
import { chartSvg } from './chart.ts'
import { benchmarkPage, partsByHeading, wrapText } from './markdown-report.ts'
import { checkTargets, countTargets } from './performance-targets.ts'
import type { Curve, Row, Section, SuiteResult } from './result.ts'
import { markdownTable, sectionCells, textTable } from './table.ts'

const FAST: Row = {
  what: '100 B',
  unit: 'MB/s',
  ours: [10, 30, 20],
  theirs: [40],
  bars: [{ of: 'ratio', atLeast: 1 }],
}
const SMALL: Row = {
  what: 'start',
  unit: 'ms',
  ours: [300],
  theirs: [4000],
  bars: [
    { of: 'value', atMost: 400 },
    { of: 'ratio', atMost: 0.1 },
  ],
}
const UNMEASURED: Row = { what: 'lost', unit: 'ms', ours: [], bars: [{ of: 'value', atMost: 1 }] }
const SECTION: Section = {
  title: 'A section',
  reference: 'Kafka',
  rows: [FAST, SMALL, UNMEASURED],
  notes: ['A note.'],
}

describe('performance targets', () => {
  it('checks the median against each target of a row', () => {
    expect(checkTargets(FAST).map(({ met }) => met)).toEqual([false])
    expect(checkTargets({ ...FAST, ours: [40] }).map(({ met }) => met)).toEqual([true])
    expect(checkTargets(SMALL).map(({ met }) => met)).toEqual([true, true])
    expect(checkTargets({ ...SMALL, theirs: [2000] }).map(({ met }) => met)).toEqual([true, false])
  })

  it('checks the difference between the medians', () => {
    const row: Row = { ...FAST, theirs: [10], bars: [{ of: 'difference', atMost: 10 }] }
    expect(checkTargets(row).map(({ met }) => met)).toEqual([true])
    expect(checkTargets({ ...row, theirs: [9] }).map(({ met }) => met)).toEqual([false])
  })

  it('reports null for a target without measurements', () => {
    expect(checkTargets(UNMEASURED).map(({ met }) => met)).toEqual([null])
    expect(checkTargets({ ...FAST, theirs: [] }).map(({ met }) => met)).toEqual([null])
    expect(checkTargets({ what: '', unit: '', ours: [1] })).toEqual([])
  })

  it('does not count a target as met against a saturated reference, and keeps a missed one missed', () => {
    expect(checkTargets({ ...SMALL, isTheirsSaturated: true }).map(({ met }) => met)).toEqual([true, null])
    expect(checkTargets({ ...FAST, isTheirsSaturated: true }).map(({ met }) => met)).toEqual([false])
  })

  it('counts total, met and unmeasured targets', () => {
    expect(countTargets([resultOf()])).toEqual({ all: 4, met: 2, unknown: 1 })
  })
})

describe('tables', () => {
  const cells = sectionCells(SECTION)

  it('shows the median, range, ratio, target and result', () => {
    expect(cells[0]).toEqual(['', 'unit', 'Millrace', 'Kafka', 'ratio', 'target', 'met'])
    expect(cells[1]).toEqual(['100 B', 'MB/s', '20.0 (10.0 to 30.0)', '40.0', '0.50', 'ratio ≥ 1', 'NOT MET'])
    expect(cells[2]!.slice(4)).toEqual(['0.075', '≤ 400 ms; ratio ≤ 0.1', 'met; met'])
    expect(cells[3]!.slice(2)).toEqual(['-', '-', '-', '≤ 1 ms', 'not measured'])
  })

  it('marks a saturated side, and omits the ratio', () => {
    const [, row] = sectionCells({ ...SECTION, rows: [{ ...SMALL, isOursSaturated: true }] })
    expect(row!.slice(2, 5)).toEqual(['300, saturated', '4000', '-'])
  })

  it('omits empty columns', () => {
    const plain = sectionCells({ ...SECTION, reference: null, rows: [{ what: 'x', unit: 's', ours: [1] }] })
    expect(plain).toEqual([
      ['', 'unit', 'Millrace'],
      ['x', 's', '1.00'],
    ])
  })

  it('aligns columns', () => {
    expect(textTable(cells).split('\n')[1]).toMatch(/^100 B {2}MB\/s {2}20\.0/)
    const [head, rule] = markdownTable(cells)
    expect(head).toMatch(/^\| {7}\| unit \| /)
    expect(rule).toMatch(/^\| -{5} \| ---- \| -+: \|/)
    expect(new Set(markdownTable(cells).map((line) => line.length)).size).toBe(1)
  })
})

describe('report page', () => {
  it('counts met targets and includes the explanation for a missed one', () => {
    const page = benchmarkPage([resultOf()], new Map([['speed', 'In the disk.']]))
    expect(page).toContain('Of 4 targets, 2 are met, 1 not measured.')
    expect(page).toContain('- Speed: `npm run bench --`, 2000-01-02, 5 runs, 2 min')
    expect(page).toContain('## Speed\n\n| ')
    expect(page).toContain('![Cost](bench-cost.svg)')
    expect(page.endsWith('### Where the time goes\n\nIn the disk.\n')).toBe(true)
  })

  it('omits the explanation if all targets are met', () => {
    const result = { ...resultOf(), sections: [{ ...SECTION, rows: [SMALL] }] }
    expect(benchmarkPage([result], new Map([['speed', 'In the disk.']]))).not.toContain('In the disk.')
  })

  it('wraps notes between words', () => {
    const lines = wrapText(`${'word '.repeat(50)}${'x'.repeat(130)} end`)
    expect(lines.map((line) => line.length)).toEqual([119, 119, 9, 130, 3])
  })

  it('finds explanations by their headings', () => {
    const parts = partsByHeading(
      '# Title\n\nText.\n\n## produce\n\nOne.\n\nTwo.\n\n## empty\n\n## size\nThree.\n',
    )
    expect([...parts]).toEqual([
      ['produce', 'One.\n\nTwo.'],
      ['size', 'Three.'],
    ])
  })
})

describe('charts', () => {
  it('draws each series from zero, supports dark mode and escapes labels', () => {
    const svg = chartSvg(CURVE)
    expect(svg.match(/<circle /g)).toHaveLength(4)
    expect(svg.match(/<polyline /g)).toHaveLength(4)
    expect(svg).toContain('A &lt; B')
    expect(svg).toContain('prefers-color-scheme:dark')
    expect(svg).toContain('>1 MB<')
    expect(svg).toContain('>10 GB<')
    expect(svg).toContain('>0<')
    expect(svg).not.toContain('NaN')
  })

  it('handles a series with one point', () => {
    const series = [{ name: 'one', points: [{ x: 1, y: 0 }] }]
    expect(chartSvg({ ...CURVE, xUnit: 'count', series })).not.toContain('NaN')
  })
})

const CURVE: Curve = {
  name: 'cost',
  title: 'Cost',
  xTitle: 'log size',
  yTitle: 'µs',
  xUnit: 'bytes',
  series: [
    {
      name: 'A < B',
      points: [
        { x: 1e6, y: 1 },
        { x: 1e10, y: 1.3 },
      ],
    },
    {
      name: 'C',
      points: [
        { x: 1e6, y: 2 },
        { x: 1e10, y: 2 },
      ],
    },
  ],
}

function resultOf(): SuiteResult {
  return {
    suite: 'speed',
    title: 'Speed',
    command: 'npm run bench --',
    date: '2000-01-02',
    runs: 5,
    scale: 1,
    seconds: 61,
    facts: [['CPU', 'x']],
    sections: [SECTION],
    curves: [CURVE],
  }
}
