import { describe, expect, it } from 'vitest'
import { FakeIo } from '../../test/support/fakes/fake-cli-io.ts'
import { advanceUntilSettled } from '../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../base/environment.ts'
import { RateThrottle } from '../base/rate-throttle.ts'
import { recordToJson } from '../kafka-client/json-record.ts'
import { LatencySamples } from './bench/latency-samples.ts'
import { formatBytes } from './common/io/format-quantities.ts'
import { formatProgressLine, ProgressBar } from './common/io/progress-bar.ts'
import { splitLines } from './common/io/split-lines.ts'
import { renderTable } from './common/io/table.ts'
import { formatDuration, parsePosition, splitRange } from './common/time-arguments.ts'
import { compileOutputFormat } from './records/output-format.ts'

const record = {
  topic: 't',
  partition: 3,
  offset: 42,
  timestampMs: 1_700_000_000_000,
  key: Buffer.from('k'),
  value: Buffer.from('v'),
  headers: [
    { key: 'a', value: Buffer.from('1') },
    { key: 'b', value: null },
  ],
}

describe('--format', () => {
  it.each([
    ['%t [%p] %o', 't [3] 42'],
    ['%k=%v %s', 'k=v v'],
    ['%T %h', '1700000000000 a=1,b=NULL'],
    ['%K %S %%', '1 1 %'],
    ['%k{hex} %v{base64} %d %i', '6b dg== 2023-11-14T22:13:20.000Z 1'],
    ['%k{x}', 'k{x}'],
    ['\\t\\n\\\\\\x41\\q', '\t\n\\A\\q'],
  ])('%j prints %j', (format, text) => {
    expect(compileOutputFormat(format)([record]).toString()).toBe(text)
  })

  it('prints many records into one buffer, which grows for long keys and headers', () => {
    const headers = [{ key: 'ü', value: Buffer.from('€'.repeat(40)) }]
    const long = { ...record, key: Buffer.alloc(300, 'k'), headers }
    const text = `${long.key} ü=${headers[0]!.value};`
    expect(compileOutputFormat('%i %k %h;')([long, record, long]).toString()).toBe(
      `1 ${text}2 k a=1,b=NULL;3 ${text}`,
    )
  })

  it('prints nothing for null, and leaves binary data unchanged', () => {
    const raw = Buffer.from([0xff, 0x00])
    expect(compileOutputFormat('%k|%v|%K')([{ ...record, key: null, value: raw }])).toEqual(
      Buffer.from([0x7c, 0xff, 0, 0x7c, 0x2d, 0x31]),
    )
  })
})

describe('JSON record output', () => {
  it('keeps text and encodes binary data as base64', () => {
    expect(recordToJson({ ...record, key: null, value: Buffer.from([0xff]), headers: [] }, false)).toEqual({
      topic: 't',
      partition: 3,
      offset: 42,
      timestamp: 1_700_000_000_000,
      key: null,
      value: { base64: '/w==' },
      headers: [],
    })
    expect(recordToJson({ ...record, headers: [] }, true)).toMatchObject({
      key: { base64: 'aw==' },
      value: { base64: 'dg==' },
    })
  })
})

describe('offset and time ranges', () => {
  it.each([
    ['10-20', '10', '20'],
    ['10:end', '10', 'end'],
    [':20', 'beginning', '20'],
    ['@2h:1h', '@2h', '@1h'],
    ['@2026-01-31T12:00:00Z:@2026-02-01', '@2026-01-31T12:00:00Z', '@2026-02-01'],
  ])('splits %j into start %j and exclusive end %j', (text, from, until) => {
    expect(splitRange(text)).toEqual([from, until])
  })

  it.each(['-5', '+5', '42', '1h30m', '@1h', '2026-01-31', '@2026-01-31T12:00:00Z', 'end'])(
    'treats %j as a single position',
    (text) => {
      expect(splitRange(text)).toBeNull()
      parsePosition(text, 0)
    },
  )
})

describe('table rendering', () => {
  const heading = [{ title: 'NAME' }, { title: 'COUNT', numeric: true }]

  it('truncates name columns last', () => {
    const named = [{ title: 'NAME', name: true }, { title: 'VALUE' }]
    const row = ['a.name.of.twenty.char', 'some value of thirty characters']
    const lines = (columns: number) => renderTable(named, [row], { columns, colour: false }).split('\n')
    expect(lines(40)[1]).toBe('a.name.of.twenty.char  some value of th…')
    expect(lines(20)[1]).toBe('a.name.of…  some va…')
  })

  it('aligns text left and numbers right', () => {
    expect(
      renderTable(
        heading,
        [
          ['a', 1],
          ['longer', 1234567],
        ],
        { columns: null, colour: false },
      ),
    ).toBe('NAME      COUNT\na             1\nlonger  1234567\n')
  })

  it('truncates the widest text column, never a number, to fit the terminal', () => {
    const text = renderTable(heading, [['x'.repeat(50), 1234567]], { columns: 20, colour: false })
    expect(text.split('\n').map((line) => line.length)).toEqual([20, 20, 0])
    expect(text).toContain(`${'x'.repeat(10)}…  1234567`)
  })

  it('escapes control characters', () => {
    expect(renderTable([{ title: 'N' }], [['a\x1b[2Jb']], { columns: null, colour: false })).toBe(
      'N\na\\x1b[2Jb\n',
    )
  })
})

describe('time arguments', () => {
  it.each([
    ['beginning', { kind: 'earliest' }],
    ['end', { kind: 'latest' }],
    ['17', { kind: 'offset', offset: 17 }],
    ['@1700000000000', { kind: 'timestamp', timestampMs: 1_700_000_000_000 }],
    ['1m', { kind: 'timestamp', timestampMs: 940_000 }],
    ['2w', { kind: 'timestamp', timestampMs: 0 }],
    ['2026-01-31T12:00:00Z', { kind: 'timestamp', timestampMs: 1_769_860_800_000 }],
  ])('parses --from %s', (text, start) => {
    expect(parsePosition(text, 1_000_000)).toEqual(start)
  })

  it.each(['', 'begin', '-', '2026-13-01', '1e3', '@'])('rejects --from %j', (text) => {
    expect(() => parsePosition(text, 0)).toThrow(
      `invalid --from '${text}': expected beginning, end, an offset`,
    )
  })
})

describe('line splitting', () => {
  it('handles lines that span chunks and a missing final newline', async () => {
    async function* chunks(): AsyncGenerator<Buffer> {
      for (const text of ['a\nb', 'c', '\n\nd\r\n', 'e']) yield Buffer.from(text)
    }
    const lines: string[] = []
    for await (const line of splitLines(chunks())) lines.push(`${line}`)
    expect(lines).toEqual(['a', 'bc', '', 'd\r', 'e'])
  })
})

describe('progress bar', () => {
  it('fits the terminal', () => {
    expect(formatProgressLine('checking', 1, 4, '1 MB of 4 MB', 1_000, 80)).toBe(
      'checking [########......................]  25%  1 MB of 4 MB  3.0s left',
    )
    for (const columns of [20, 40, 60, 200])
      for (const total of [null, 0, 7])
        expect(formatProgressLine('checking', 3, total, '3 of 7', 1_000, columns).length).toBeLessThan(
          columns,
        )
  })

  it('appears only on a terminal, and throttles updates', () => {
    const environment = new ManualEnvironment()
    const io = new FakeIo(environment)
    new ProgressBar(io, 'reading').update(1, 2, 'half')
    expect(io.statuses).toEqual([])
    io.stderrColumns = 80
    const progress = new ProgressBar(io, 'reading')
    progress.update(1, 4, 'a')
    progress.update(2, 4, 'b')
    environment.advance(150)
    progress.update(3, 4, 'c')
    progress.clear()
    expect(io.statuses.map((line) => line.split('  ')[2])).toEqual(['a', 'c', undefined])
  })

  it('formats sizes and durations in human-readable units', () => {
    expect([0, 999, 1_500, 123_456_789, 5e12].map(formatBytes)).toEqual([
      '0 B',
      '999 B',
      '1.5 kB',
      '123 MB',
      '5.0 TB',
    ])
    expect([5, 12_340, 59_990, 245_000, 12_000_000, 187_200_000].map(formatDuration)).toEqual([
      '5ms',
      '12.3s',
      '1m00s',
      '4m05s',
      '3h20m',
      '2d4h',
    ])
  })
})

describe('throttle', () => {
  it('limits operations to the configured rate', async () => {
    const environment = new ManualEnvironment()
    const throttle = new RateThrottle(environment, 10)
    const passThrottle = async (): Promise<void> => {
      for (let turn = 0; turn < 21; turn++) await throttle.acquire()
    }
    await advanceUntilSettled(environment, passThrottle())
    expect(environment.monotonicMs()).toBeGreaterThanOrEqual(2_000)
    expect(environment.monotonicMs()).toBeLessThan(2_200)
  })
})

describe('latency statistics', () => {
  it('computes percentiles', () => {
    const latencies = new LatencySamples(100)
    expect(latencies.percentiles([0.5])).toEqual([null])
    for (let duration = 200; duration > 0; duration--) latencies.add(duration)
    expect(latencies.percentiles([0.5, 0.99, 1])).toEqual([50, 99, 100])
  })
})
