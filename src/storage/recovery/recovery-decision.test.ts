import { describe, expect, it } from 'vitest'
import { decideRecovery, type RecoveryScanResult } from './recovery-decision.ts'

const at = (offset: number, term = 1): RecoveryScanResult['end'] => ({ term, minor: 0, offset })

const INTACT: RecoveryScanResult = {
  end: at(100),
  error: null,
  lastValidEndOffset: null,
  hasZeroBlock: false,
  claim: at(90),
  wasCleanShutdown: false,
}

describe('decideRecovery', () => {
  const rows: [string, Partial<RecoveryScanResult>, string][] = [
    ['accepts an intact log', {}, 'intact'],
    ['accepts a log without a durability claim', { claim: null }, 'intact'],
    ['truncates a torn write after the durability claim', { error: 'truncated' }, 'truncate'],
    [
      'truncates a torn write exactly at the durability claim',
      { error: 'bad-crc', claim: at(100) },
      'truncate',
    ],
    ['truncates trailing zeros', { error: 'zeros' }, 'truncate'],
    ['truncates stale bytes from another epoch', { error: 'bad-epoch' }, 'truncate'],
    [
      'truncates at an unwritten page even if valid batches follow',
      { error: 'bad-crc', lastValidEndOffset: 120, hasZeroBlock: true },
      'truncate',
    ],
    [
      'reports corruption for a bit flip followed by valid batches',
      { error: 'bad-crc', lastValidEndOffset: 120 },
      'damaged',
    ],
    ['reports corruption if the log ends before the durability claim', { end: at(89) }, 'damaged'],
    [
      'reports corruption for a torn batch before the durability claim',
      { end: at(89), error: 'truncated' },
      'damaged',
    ],
    [
      'reports corruption if the log ends in an earlier term than the durability claim',
      { end: at(200, 0) },
      'damaged',
    ],
    [
      'reports corruption for a torn batch after a clean shutdown',
      { error: 'truncated', wasCleanShutdown: true },
      'damaged',
    ],
  ]
  it.each(rows)('%s', (_title, findings, expected) => {
    expect(decideRecovery({ ...INTACT, ...findings }).kind).toBe(expected)
  })

  it('requires repair up to the durability claim or the last valid batch, whichever is later', () => {
    expect(decideRecovery({ ...INTACT, end: at(50) })).toMatchObject({ claim: at(90) })
    expect(
      decideRecovery({ ...INTACT, end: at(50), error: 'bad-crc', lastValidEndOffset: 120 }),
    ).toMatchObject({
      claim: at(120),
    })
    expect(decideRecovery({ ...INTACT, error: 'bad-crc', lastValidEndOffset: 120 })).toMatchObject({
      claim: at(120),
    })
  })
})
