import { describe, expect, it } from 'vitest'
import {
  decideRecovery,
  matchesRecoveryRule,
  RECOVERY_RULES,
  type RecoveryScanResult,
  recoveryConditionsOf,
} from './recovery-decision.ts'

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

describe('RECOVERY_RULES', () => {
  const scanErrors = [
    null,
    'truncated',
    'zeros',
    'bad-header',
    'bad-crc',
    'bad-offset',
    'bad-epoch',
    'unreadable',
  ]
  const combinations = [null, at(99), at(100), at(101), at(0, 2)].flatMap((claim) =>
    (scanErrors as RecoveryScanResult['error'][]).flatMap((fault) =>
      [null, 120].flatMap((validBeyond) =>
        [false, true].flatMap((hasZeroBlock) =>
          [false, true].map((wasClosed) => ({
            ...{
              end: at(100),
              claim,
              error: fault,
              lastValidEndOffset: validBeyond,
              hasZeroBlock,
              wasCleanShutdown: wasClosed,
            },
          })),
        ),
      ),
    ),
  )
  const rowsFor = (findings: RecoveryScanResult) =>
    RECOVERY_RULES.filter((row) => matchesRecoveryRule(row, recoveryConditionsOf(findings)))

  it('has exactly one row for every combination of findings', () => {
    expect(combinations.filter((findings) => rowsFor(findings).length !== 1)).toEqual([])
  })

  it('has no unreachable rows', () => {
    const used = new Set(combinations.flatMap(rowsFor))
    expect(RECOVERY_RULES.filter((row) => !used.has(row))).toEqual([])
  })
})
