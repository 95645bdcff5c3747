import { expect, it } from 'vitest'
import {
  decimal,
  describeOptions,
  flag,
  integer,
  listOf,
  oneOf,
  parseOptions,
  text,
  UsageError,
} from './options.ts'

const OPTIONS = {
  runs: integer('the number of runs', 10),
  minutes: decimal('the duration'),
  only: text('a filter'),
  model: oneOf(['core', 'disk'])('the model', 'core'),
  services: listOf(['locks', 'limits'])('the services'),
  keep: flag('keep the data'),
}
const parse = (line: string) => parseOptions(OPTIONS, line.split(' '))

it('uses the defaults for omitted options', () => {
  expect(parseOptions(OPTIONS, [])).toEqual({ runs: 10, model: 'core', keep: false })
})

it.each([
  ['--runs 0 --minutes 0.5', { runs: 0, minutes: 0.5 }],
  ['--runs 5 --runs 1', { runs: 1 }],
  ['--keep --only kill --model disk', { keep: true, only: 'kill', model: 'disk' }],
  ['--services locks,limits', { services: ['locks', 'limits'] }],
  ['--services none', { services: [] }],
])('parses %s', (line, values) => {
  expect(parse(line)).toMatchObject(values)
})

it.each([
  ['--runs many', "invalid --runs 'many': expected a non-negative integer"],
  ['--runs 1.5', 'integer'],
  ['--runs=-1', 'integer'],
  ['--runs=', 'integer'],
  ['--runs', '--runs'],
  ['--minutes 1m', 'number'],
  ['--model other', 'one of core, disk'],
  ['--services locks,other', 'list of locks, limits'],
  ['--unknown', '--unknown'],
  ['extra', 'extra'],
])('rejects %s', (line, message) => {
  expect(() => parse(line)).toThrow(UsageError)
  expect(() => parse(line)).toThrow(message)
})

it('lists defaults and choices in the help text', () => {
  expect(describeOptions(OPTIONS)).toMatch(/--model NAME +the model \(default: core\)\n +one of core, disk/)
})
