import { describe, expect, it } from 'vitest'
import { exactDuration, exactSize, parseDuration, parseSize, toBaseUnit } from './units.ts'

describe('durations', () => {
  it.each([
    ['250ms', 250],
    ['90s', 90_000],
    ['1.1s', 1_100],
    ['4m05s', 245_000],
    ['5 min', 300_000],
    ['1h30m', 5_400_000],
    ['1H 30M', 5_400_000],
    ['1.5 h', 5_400_000],
    ['PT1H30M', 5_400_000],
    ['PT5M', 300_000],
    ['2d', 172_800_000],
    ['7D', 604_800_000],
    ['1w', 604_800_000],
    ['0s', 0],
  ])('parses %s', (text, ms) => {
    expect(parseDuration(text)).toBe(ms)
    expect(parseDuration(exactDuration(ms))).toBe(ms)
  })

  it.each(['', 'h', 'P', 'P1M', '1y', '1mo', '-1h', '1h30', '1hh', '1e3s', `${'9'.repeat(20)}d`])(
    'rejects %j',
    (text) => {
      expect(() => parseDuration(text)).toThrow(/^expected a duration such as [^;]+$/)
    },
  )

  it.each([
    ['1M', 'minutes (1m) or months (30d)'],
    ['1,5h', '1.5h or 15h'],
    ['30', '30s or 30ms'],
    ['1.0005s', '1000ms or 1001ms'],
  ])('rejects %s with both readings', (text, readings) => {
    expect(() => parseDuration(text)).toThrow(`${text} could mean ${readings}`)
  })
})

describe('sizes', () => {
  it.each([
    ['1024', 1_024],
    ['512 B', 512],
    ['50M', 50e6],
    ['20mb', 20e6],
    ['20 MB/s', 20e6],
    ['1.5 kB', 1_500],
    ['1GB', 1e9],
    ['1GiB', 2 ** 30],
    ['1Gi', 2 ** 30],
    ['1.1 KiB', 1_126],
  ])('parses %s', (text, bytes) => {
    expect(parseSize(text)).toBe(bytes)
    expect(parseSize(exactSize(bytes))).toBe(bytes)
  })

  it.each(['', 'MB', '1.5', '0.0001kB', '-1MB', '1iB', '10PB', '10abc'])('rejects %j', (text) => {
    expect(() => parseSize(text)).toThrow('expected a size')
  })

  it.each([
    ['20Mb', 'bytes (20MB) or bits'],
    ['1,500MB', '1.500MB or 1500MB'],
  ])('rejects %s with both readings', (text, readings) => {
    expect(() => parseSize(text)).toThrow(`${text} could mean ${readings}`)
  })
})

describe('config values', () => {
  it.each([
    ['retention.ms', '7D', '604800000'],
    ['retention.ms', '-1', '-1'],
    ['retention.ms', '9223372036854775807', '9223372036854775807'],
    ['log.retention.hours', '2d', '48'],
    ['replica.copy.bytes.per.second', '1MiB', '1048576'],
    ['log.cleaner.io.max.bytes.per.second', '1.7976931348623157E308', '1.7976931348623157E308'],
    ['delayed.target', '7d', '7d'],
  ])('converts %s=%s', (name, text, converted) => {
    expect(toBaseUnit(name, text)).toBe(converted)
  })

  it('rejects a fraction of the unit in the name', () => {
    expect(() => toBaseUnit('log.retention.hours', '90m')).toThrow('expected whole hours, such as 1 or 2')
  })
})
