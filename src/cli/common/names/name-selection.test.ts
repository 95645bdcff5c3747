import { describe, expect, it } from 'vitest'
import { isPartitionSelected } from '../../../kafka-client/topic-partition.ts'
import { formatOffsetFile, parseOffsetFile } from '../../group/offset-file.ts'
import { matchingNames, parseTopicSelection, parseTopicSelections } from './name-selection.ts'

describe('name matching by regular expression', () => {
  it('returns the names that fully match any pattern', () => {
    const known = ['orders', 'orders-2', 'payments']
    expect(matchingNames(['orders'], known, 'topic')).toEqual(['orders'])
    expect(matchingNames(['orders.*', 'pay.+'], known, 'topic')).toEqual(known)
    expect(matchingNames(['a|orders|b'], known, 'topic')).toEqual(['orders'])
    expect(() => matchingNames(['order', 'x'], known, 'topic')).toThrow('no topic matches order or x')
    expect(() => matchingNames(['('], known, 'topic')).toThrow('Invalid regular expression')
  })
})

describe('partition selection', () => {
  it('parses NAME and NAME:PARTITION,PARTITION', () => {
    expect(parseTopicSelection('t')).toEqual({ topic: 't', partitions: null })
    expect(parseTopicSelection('t:0,12')).toEqual({ topic: 't', partitions: [0, 12] })
    for (const text of ['', ':1', 't:', 't:x', 't:1:2', 't:1,'])
      expect(() => parseTopicSelection(text)).toThrow(`invalid --topic '${text}': expected NAME`)
  })

  it('selects all partitions unless specific ones are listed', () => {
    expect(isPartitionSelected(null, 't', 1)).toBe(true)
    const selections = parseTopicSelections(['t:1', 'u'], undefined)
    expect([isPartitionSelected(selections, 't', 1), isPartitionSelected(selections, 't', 2)]).toEqual([
      true,
      false,
    ])
    expect([isPartitionSelected(selections, 'u', 9), isPartitionSelected(selections, 'v', 1)]).toEqual([
      true,
      false,
    ])
    expect(parseTopicSelections(['t'], 3)).toEqual([{ topic: 't', partitions: [3] }])
    expect(() => parseTopicSelections(undefined, 3)).toThrow('--partition requires exactly one --topic')
  })
})

describe('offset files', () => {
  const offsets = [
    { topic: 'a', partition: 0, offset: 17 },
    { topic: 'b', partition: 1, offset: 0 },
  ]

  it('parses its own output and the formats of other tools', () => {
    expect(parseOffsetFile(formatOffsetFile(offsets), 'f')).toEqual(offsets)
    expect(parseOffsetFile('# mine\n\n"a",0,17\r\nb\t1 0', 'f')).toEqual(offsets)
  })

  it('reports the number of an invalid line', () => {
    expect(() => parseOffsetFile('a 0 17\nb 1', 'f')).toThrow(
      'invalid line 2 in f: expected TOPIC PARTITION OFFSET',
    )
    expect(() => parseOffsetFile('a 0 -1', 'f')).toThrow('invalid line 1 in f')
  })
})
