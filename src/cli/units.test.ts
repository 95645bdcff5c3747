import { readFileSync } from 'node:fs'
import type { Command, Option } from 'commander'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { FakeIo } from '../../test/support/fakes/fake-cli-io.ts'
import { parseRfc3339 } from '../base/rfc3339.ts'
import { TimeZone } from '../base/time-zone.ts'
import { formatValidationError } from '../gateway/http/request-validation.ts'
import { compileSchema } from '../gateway/http/validator-compiler.ts'
import { CommandRunner } from './common/command-runner.ts'
import { parseDurationOption, parsePosition } from './common/time-arguments.ts'
import { buildProgram } from './program.ts'
import { parseZonedTime } from './schedule/schedule-options.ts'

const MONTHS = '1M could mean minutes (1m) or months (30d)'

function optionsOf(command: Command, path: readonly string[] = []): (readonly [string, Option])[] {
  return [
    ...command.options.map((option) => [[...path, option.long].join(' '), option] as const),
    ...command.commands.flatMap((child) => optionsOf(child, [...path, child.name()])),
  ]
}

describe('options that take a duration or size', () => {
  const options = optionsOf(buildProgram(new CommandRunner(new FakeIo())))
  const durations = options.filter(([, { flags }]) => /<(duration|seconds)/.test(flags))

  it('accept every spelling of a duration, and reject an ambiguous one', () => {
    const parsed = durations.filter(([, option]) => option.parseArg !== undefined)
    expect(parsed.length).toBeGreaterThan(30)
    for (const [name, { parseArg }] of parsed) {
      for (const text of ['1m30s', '1.5 min', '90S', 'PT1M30S'])
        expect(parseArg!(text, undefined), name).toBe(parseArg!('90s', undefined))
      expect(() => parseArg!('1M', undefined), name).toThrow(MONTHS)
    }
  })

  it('otherwise leave a duration to `parseDurationOption` or to a field of the HTTP API', () => {
    const names = durations.filter(([, option]) => option.parseArg === undefined).map(([, { long }]) => long)
    expect([...new Set(names)].sort().join(' ')).toBe(
      '--expires --expires-in --for --jitter --lease --lifetime --open-for --sync --ttl --wait --window',
    )
    expect(parseDurationOption('--wait', '1.5H')).toBe(5_400_000)
    expect(() => parseDurationOption('--wait', '1M')).toThrow(MONTHS)
    expect(() => parsePosition('1M', 0)).toThrow(MONTHS)
  })

  it('accept every spelling of a size', () => {
    const sizes = options.filter(([, { flags }]) => /<(bytes|rate|size)|bytes </.test(flags))
    expect(sizes.length).toBeGreaterThan(8)
    for (const [name, { parseArg }] of sizes)
      expect(
        ['1GB', '1GiB', '1.5 kB'].map((text) => parseArg!(text, undefined)),
        name,
      ).toEqual([1e9, 2 ** 30, 1_500])
  })
})

it('validates every duration field of the HTTP API alike, and stores it in one unit', () => {
  const fields: { description: string }[] = []
  const document = readFileSync(new URL('../../docs/reference/openapi.json', import.meta.url), 'utf8')
  JSON.parse(document, (_name, value) => {
    const {
      type,
      enum: values,
      description = '',
    } = value?.schema ? { ...value, ...value.schema } : (value ?? {})
    if (type === 'string' && !values && /\bduration\b|such as `\d+(ms|[smhd])`/.test(description))
      fields.push({ description, ...(value.schema ?? value) })
    return value
  })
  expect(fields.length).toBeGreaterThan(10)
  for (const field of fields) {
    const validate = compileSchema({ type: 'object', properties: { field } })
    const body = { field: '1h30m' }
    expect([validate(body), body.field], field.description).toEqual([true, '90m'])
    expect(validate({ field: '1M' })).toBe(false)
    expect(formatValidationError(validate.errors as never, 'body')).toContain(MONTHS)
  }
})

describe('times', () => {
  const berlin = new TimeZone('Europe/Berlin')

  it('are rejected if the day does not exist, or the zone is an abbreviation', () => {
    expect(parseRfc3339('2027-02-30T00:00:00Z')).toBeNull()
    expect(() => parseZonedTime('2027-04-31', berlin, '--from')).toThrow('expected a time')
    for (const text of ['2027-02-29', '2027-01-05 12:00 CST'])
      expect(() => parsePosition(text, 0)).toThrow('invalid --from')
    expect(parseRfc3339('2028-02-29T23:00:00-05:00')).toBe(Date.UTC(2028, 2, 1, 4))
  })

  it('are rejected with both readings if they have no UTC offset, and local time is not UTC', () => {
    onTestFinished(() => void vi.unstubAllEnvs())
    const at = (hour: number) => ({ kind: 'timestamp', timestampMs: Date.UTC(2027, 0, 5, hour) })
    vi.stubEnv('TZ', 'Europe/Berlin')
    for (const text of ['2027-01-05T12:00', '2027-01-05 12:00:00'])
      expect(() => parsePosition(text, 0)).toThrow(
        '2027-01-05T11:00:00.000Z (local time) or 2027-01-05T12:00:00.000Z',
      )
    expect(parsePosition('2027-01-05 12:00:00+01', 0)).toEqual(at(11))
    expect(parsePosition('2027-01-05', 0)).toEqual(at(0))
    vi.stubEnv('TZ', 'UTC')
    expect(parsePosition('2027-01-05 12:00', 0)).toEqual(at(12))
  })

  it('are rejected with both readings if a clock change skips or repeats them', () => {
    const parse = (text: string) => parseZonedTime(text, berlin, '--from')
    expect(() => parse('2027-10-31T02:30')).toThrow('2027-10-31T00:30:00.000Z or 2027-10-31T01:30:00.000Z')
    expect(() => parse('2027-03-28T02:30')).toThrow('2027-03-28T01:30:00.000Z or 2027-03-28T00:30:00.000Z')
    expect(parse('2027-03-28T03:00:00.250')).toBe(Date.parse('2027-03-28T01:00:00.250Z'))
  })
})
