import { expect, it } from 'vitest'
import { JSON_DEPTH_MAX, jsonText } from './json-text.ts'

it.each([
  ['arrays', '[', ']'],
  ['objects', '{"a":', '}'],
])('serializes nested %s up to the depth limit, and no deeper', (_kind, open, close) => {
  const nested = (depth: number): string => `${open.repeat(depth)}1${close.repeat(depth)}`
  expect(jsonText(JSON.parse(nested(JSON_DEPTH_MAX)))).toBe(nested(JSON_DEPTH_MAX))
  expect(jsonText(JSON.parse(nested(JSON_DEPTH_MAX + 1)))).toBeNull()
})
