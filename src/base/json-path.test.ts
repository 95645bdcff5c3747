import { JSONPathJS } from 'jsonpath-js'
import { describe, expect, it } from 'vitest'
import fc from '../../test/support/data/seeded-fast-check.ts'
import { parseJsonPath, valueAt } from './json-path.ts'

/**
 * Returns the matches of an independent JSONPath library, or null if the path is invalid or can select
 * several values.
 */
function referenceMatches(path: string, json: object): unknown[] | null {
  try {
    const query = new JSONPathJS(path)
    const isSingular = query.rootNode.segments.every(
      (segment) =>
        Array.isArray(segment) &&
        segment.length === 1 &&
        ['MemberNameShorthand', 'NameSelector', 'IndexSelector'].includes(segment[0]!.type),
    )
    return isSingular ? (query.find(json as never) as unknown[]) : null
  } catch {
    return null
  }
}

const JSON_VALUE = {
  a: [{ b: 1, '1': 'one' }, [2, [3]], null],
  b: { a: { a: { b: [] } }, '': 'nameless', 'é☺': 4, '\u{1f600}': 5, "'": 6, '"': 7, '\\': 8, '\n': 9 },
  '0': 'zero',
  '-1': 'minus one',
  ab: { length: 3 },
}

describe('JSONPath parser', () => {
  it.each([
    ['$', []],
    ['$.a.b_1', ['a', 'b_1']],
    [`$['a'][0]["b"][-1]`, ['a', 0, 'b', -1]],
    ['$ .a [ 0 ]\n[ "b" ]', ['a', 0, 'b']],
    [`$['it\\'s "so"']["it's \\"so\\""]`, [`it's "so"`, `it's "so"`]],
    ['$["\\u00e9\\ud83d\\ude00\\n"].é☺', ['é\u{1f600}\n', 'é☺']],
  ])('parses the singular path %s', (path, parts) => {
    expect(parseJsonPath(path)).toEqual(parts)
  })

  it.each([
    '',
    'a.b',
    ' $.a',
    '$.a ',
    '$.',
    '$..a',
    '$.*',
    '$[*]',
    '$[0,1]',
    '$[0:2]',
    '$[?@.a]',
    '$.a-b',
    '$.1a',
    '$[01]',
    '$[-0]',
    '$[9007199254740992]',
    '$[a]',
    `$['a"]`,
    `$["\\'"]`,
    `$['\\"']`,
    '$["\\ud800"]',
    '$["\ud800"]',
    '$["\n"]',
    `$${'.a'.repeat(33)}`,
  ])('rejects %j', (path) => {
    expect(parseJsonPath(path)).toBeNull()
  })

  it('agrees with an independent library on random paths', () => {
    const piece = fc.constantFrom(
      ...[
        '$',
        '.',
        '..',
        'a',
        'b',
        '[',
        ']',
        "['a']",
        '["b"]',
        '[0]',
        '[-1]',
        '[1]',
        '[',
        "'",
        '"',
        '\\',
        "\\'",
        '\\"',
      ],
      ...[
        '\\n',
        '\\u00e9',
        '\\ud83d\\ude00',
        '\\ud83d',
        '\u{1f600}',
        '☺',
        'é',
        ' ',
        '\n',
        '0',
        '-1',
        '*',
        ',',
        ':',
        '-',
        '.a',
        '.b',
      ],
      ...["['", "']", '["', '"]', '.é☺', "['']", '.length', '\\/', '\\x', '\u0001', '_'],
    )
    const path = fc.array(piece, { maxLength: 7 }).map((pieces) => `$${pieces.join('')}`)
    let matchCount = 0
    fc.assert(
      fc.property(path, (text) => {
        const expected = referenceMatches(text, JSON_VALUE)
        const parts = parseJsonPath(text)
        expect(parts !== null).toBe(expected !== null)
        if (parts === null) return
        const value = valueAt(JSON_VALUE, parts)
        expect(value === undefined ? [] : [value]).toEqual(expected)
        if (value !== undefined) matchCount++
      }),
      { numRuns: 5_000 },
    )
    expect(matchCount).toBeGreaterThan(200)
  })

  it('quickly rejects input that is pathological for full JSONPath parsers', () => {
    const startMs = performance.now()
    expect(parseJsonPath(`$[?${'length('.repeat(140)}@.a`)).toBeNull()
    expect(parseJsonPath(`$['${'\\\\'.repeat(490)}`)).toBeNull()
    expect(parseJsonPath(`$${' '.repeat(990)}`)).toBeNull()
    expect(performance.now() - startMs).toBeLessThan(1_000)
  })
})
