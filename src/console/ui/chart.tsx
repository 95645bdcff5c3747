import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks'
import uPlot from 'uplot'
import { formatTime, isUtc } from '../lib/time-zone.ts'
import type { Tone } from './status.tsx'

const HEIGHT = 160
const SPAN_MS_MIN = 10_000
const DAY_MS = 86_400_000
const HISTORY_LENGTH = 150

interface ChartProps<Point> {
  readonly label: string
  /** The samples, oldest first. */
  readonly points: readonly Point[]
  readonly series: readonly {
    readonly label: string
    readonly tone: Tone
    readonly value: (point: Point) => number | null
  }[]
  /** Formats a value with its unit. */
  readonly format: (value: number) => string
  /** In pixels. Default: 160. */
  readonly height?: number
  /** Places the grid lines at powers of two. */
  readonly isBytes?: boolean
  /** The shortest time that the x axis covers. Default: 10 s. */
  readonly spanMsMin?: number
}

/** A time series chart. The legend shows the values under the pointer, or else the latest ones. */
export function Chart<Point extends { readonly timeMs: number }>(props: ChartProps<Point>) {
  const { label, points, series, format, height = HEIGHT } = props
  const container = useRef<HTMLDivElement>(null)
  const plot = useRef<uPlot>(null)
  const [hovered, setHovered] = useState<number | null>(null)
  const shape = [series.map((each) => each.label).join(), isUtc.value]
  useLayoutEffect(() => {
    const element = container.current!
    const hooks = { setCursor: [({ cursor }: uPlot) => setHovered(cursor.idx ?? null)] }
    const created = new uPlot({ ...plotOptions(props), hooks }, [[], ...series.map(() => [])], element)
    plot.current = created
    const observer = new ResizeObserver(() => created.setSize({ width: element.clientWidth, height }))
    observer.observe(element)
    return () => {
      observer.disconnect()
      created.destroy()
    }
  }, shape)
  useLayoutEffect(() => {
    plot.current!.setData([
      points.map(({ timeMs }) => timeMs),
      ...series.map(({ value }) => points.map((point) => value(point))),
    ])
  }, [points, ...shape])
  const point = points.at(hovered ?? -1)
  return (
    <figure class="chart" aria-label={label}>
      <figcaption class="row small">
        {series.map((each) => {
          const value = point === undefined ? null : each.value(point)
          return (
            <span key={each.label} class="legend" data-tone={each.tone}>
              {each.label} <strong>{value === null ? '–' : format(value)}</strong>
            </span>
          )
        })}
        {point && hovered !== null && <span class="muted">{formatTime(point.timeMs)}</span>}
      </figcaption>
      <div ref={container} aria-hidden="true" />
    </figure>
  )
}

function plotOptions<Point>({
  series,
  format,
  isBytes,
  height = HEIGHT,
  spanMsMin = SPAN_MS_MIN,
}: ChartProps<Point>): uPlot.Options {
  const color =
    (name: string, alpha = '') =>
    () =>
      getComputedStyle(document.body).getPropertyValue(`--${name}`) + alpha
  const axis = {
    stroke: color('neutral'),
    font: `12px ${getComputedStyle(document.body).fontFamily}`,
    ticks: { show: false },
  }
  const timeLabel = (timeMs: number, stepMs: number) =>
    stepMs >= DAY_MS
      ? formatTime(timeMs).slice(5, 10)
      : formatTime(timeMs).slice(11, stepMs < 60_000 ? 19 : 16)
  return {
    width: 300,
    height,
    ms: 1,
    legend: { show: false },
    cursor: { y: false, drag: { x: false } },
    scales: {
      x: {
        range({ data: [times] }) {
          const lastMs = times[times.length - 1] ?? Date.now()
          const firstMs = Math.min(times[0] ?? lastMs, lastMs - spanMsMin)
          return [firstMs, lastMs]
        },
      },
      y: { range: (_, low, high) => [Math.min(0, low), high > 0 ? high * 1.15 : 1] },
    },
    axes: [
      {
        ...axis,
        size: 24,
        space: 80,
        grid: { show: false },
        values: (_, ticks, _axis, _space, stepMs) => ticks.map((tick) => timeLabel(tick, stepMs)),
      },
      {
        ...axis,
        size: (_, labels) => 12 + 7 * Math.max(4, ...(labels ?? []).map(({ length }) => length)),
        grid: { stroke: color('border'), width: 1 },
        values: (_, ticks) => ticks.map((tick) => format(tick)),
        ...(isBytes && { incrs: Array.from({ length: 50 }, (_, power) => 2 ** power) }),
      },
    ],
    series: [
      {},
      ...series.map(({ tone }) => ({
        stroke: color(tone),
        fill: color(tone, '14'),
        width: 1.5,
        points: { show: false, filter: isolatedPoints },
      })),
    ],
  }
}

/** Returns the indexes of the values of a series that have no neighbour, and so are on no line. */
function isolatedPoints({ data }: uPlot, series: number): number[] {
  const has = (index: number) => typeof data[series]![index] === 'number'
  return [...data[0].keys()].filter((index) => has(index) && !has(index - 1) && !has(index + 1))
}

/** Collects the recent results of a polled query for a live chart, each with its arrival time. */
export function useHistory<Sample>(sample: Sample | undefined) {
  const history = useRef<readonly { readonly timeMs: number; readonly sample: Sample }[]>([])
  return useMemo(() => {
    history.current =
      sample === undefined ? [] : [...history.current, { timeMs: Date.now(), sample }].slice(-HISTORY_LENGTH)
    return history.current
  }, [sample])
}
