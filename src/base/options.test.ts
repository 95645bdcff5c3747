import { describe, expect, it } from 'vitest'
import {
  boolean,
  double,
  int,
  list,
  long,
  nearestNames,
  type OptionDefinition,
  parseOption,
  password,
  short,
  string,
  unknownOptionMessage,
} from './options.ts'

const parse = (definition: OptionDefinition, text: string) => parseOption('x.y', definition, text)

describe('parseOption', () => {
  it('accepts only decimal integers within the range of their type', () => {
    expect(parse(int('0', ''), ' 42 ')).toEqual({ value: 42 })
    expect(parse(int('0', ''), '+5')).toEqual({ value: 5 })
    expect(parse(int('0', ''), '-2147483648')).toEqual({ value: -2147483648 })
    for (const text of ['2147483648', '', '1.5', '0x10', 'abc', '1e3', '9'.repeat(50)])
      expect(parse(int('0', ''), text)).toEqual({
        error: `Invalid value ${text} for configuration x.y: Not a number of type INT`,
      })
    expect(parse(short('0', ''), '32768')).toHaveProperty('error')
  })

  it('clamps a long to the safe integer range and rejects values beyond 64 bits', () => {
    expect(parse(long('0', ''), '9223372036854775807')).toEqual({ value: Number.MAX_SAFE_INTEGER })
    expect(parse(long('0', ''), '9223372036854775808')).toHaveProperty('error')
    expect(parse(long('0', ''), '-9223372036854775808')).toEqual({ value: Number.MIN_SAFE_INTEGER })
  })

  it('enforces the minimum and maximum', () => {
    const bounded = int('5', '', { min: 1, max: 9 })
    expect(parse(bounded, '1')).toEqual({ value: 1 })
    expect(parse(bounded, '0')).toEqual({
      error: 'Invalid value 0 for configuration x.y: Value must be at least 1',
    })
    expect(parse(bounded, '10')).toEqual({
      error: 'Invalid value 10 for configuration x.y: Value must be no more than 9',
    })
  })

  it('parses booleans and doubles', () => {
    expect(parse(boolean('true', ''), 'FALSE')).toEqual({ value: false })
    expect(parse(boolean('true', ''), 'yes')).toHaveProperty('error')
    expect(parse(double('0', ''), '1.7976931348623157E308')).toEqual({ value: 1.7976931348623157e308 })
    expect(parse(double('0', ''), 'Infinity')).toHaveProperty('error')
    expect(parse(double('0', ''), '')).toHaveProperty('error')
  })

  it('trims and deduplicates list elements, and rejects empty ones', () => {
    const policies = list('delete', '', { oneOf: ['compact', 'delete'] })
    expect(parse(policies, ' compact , delete')).toEqual({ value: ['compact', 'delete'] })
    expect(parse(policies, 'compact,compact')).toEqual({ value: ['compact'] })
    expect(parse(policies, '')).toEqual({ value: [] })
    expect(parse(policies, 'compact,,delete')).toHaveProperty('error')
    expect(parse(policies, 'none')).toHaveProperty('error')
  })

  it('matches allowed values case-sensitively by default', () => {
    expect(parse(string('a', '', { oneOf: ['aB'] }), 'ab')).toHaveProperty('error')
    expect(parse(string('a', '', { oneOf: ['aB'], ignoreCase: true }), 'AB')).toEqual({ value: 'AB' })
  })

  it('hides a password in the error message', () => {
    const secret = password(null, '', { check: () => 'too simple' })
    expect(parse(secret, 'hunter2')).toEqual({
      error: 'Invalid value [hidden] for configuration x.y: too simple',
    })
  })

  it('limits the length of a value', () => {
    expect(parse(string('', ''), 'x'.repeat(65_537))).toEqual({
      error: 'Invalid value for configuration x.y: longer than 65536 characters',
    })
  })
})

describe('unknown config names', () => {
  const known = ['retention.ms', 'retention.bytes', 'segment.ms', 'cleanup.policy']

  it('suggests similar names', () => {
    expect(nearestNames('retention.m', known)).toEqual(['retention.ms'])
    expect(nearestNames('segmnet.ms', known)[0]).toBe('segment.ms')
    expect(nearestNames('kbi', ['kib', 'kilo'])).toEqual(['kib'])
    expect(nearestNames('ab', ['cd', 'ba', 'a'])).toEqual(['a', 'ba'])
    expect(nearestNames('abc', ['xyc'])).toEqual([])
    expect(unknownOptionMessage('retenton.bytes', known)).toBe(
      'Unknown configuration retenton.bytes; did you mean retention.bytes?',
    )
  })

  it('suggests the names that only add a prefix', () => {
    expect(unknownOptionMessage('auto.offset.reset', ['share.auto.offset.reset', ...known])).toBe(
      'Unknown configuration auto.offset.reset; did you mean share.auto.offset.reset?',
    )
  })

  it('suggests nothing if no name is similar', () => {
    expect(unknownOptionMessage('zzzzzzzz', known)).toBe('Unknown configuration zzzzzzzz')
  })
})
