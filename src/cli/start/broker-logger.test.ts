import { describe, expect, it } from 'vitest'
import { type BrokerLoggerOptions, createBrokerLogger } from './broker-logger.ts'

function createLogger(overrides: Partial<BrokerLoggerOptions> = {}) {
  const lines: string[] = []
  const reader = { isReading: true }
  const logger = createBrokerLogger({
    level: 'info',
    format: 'json',
    hasColour: false,
    wallMs: () => Date.UTC(2026, 0, 2, 3, 4, 5, 6),
    write: (line) => {
      if (reader.isReading) lines.push(line)
      return reader.isReading
    },
    ...overrides,
  })
  return { logger, lines, reader }
}

describe('broker logger', () => {
  it('synchronously writes one JSON object per line with level, time, message and fields', () => {
    const { logger, lines } = createLogger()
    logger.warn('log was cut', { topic: 'orders', partition: 3, missing: undefined, owner: null })
    expect(lines).toEqual([
      '{"level":"warn","time":"2026-01-02T03:04:05.006Z","topic":"orders","partition":3,"owner":null,"msg":"log was cut"}\n',
    ])
  })

  it('omits messages below the configured level', () => {
    const { logger, lines } = createLogger({ level: 'warn' })
    logger.debug('a')
    logger.info('b')
    logger.warn('c')
    logger.error('d')
    expect(lines.map((line) => (JSON.parse(line) as { level: string }).level)).toEqual(['warn', 'error'])
  })

  it('writes one human-readable line in the pretty format', () => {
    const { logger, lines } = createLogger({ format: 'pretty' })
    logger.error('the disk is full', { path: '/data/t-0' })
    expect(lines).toHaveLength(1)
    expect(lines[0]).toMatch(/^\[\d\d:\d\d:05\.006\] ERROR: the disk is full \{"path":"\/data\/t-0"\}\n$/)
  })

  it('prints stack traces unescaped in the pretty format', () => {
    const { logger, lines } = createLogger({ format: 'pretty' })
    logger.error('a fault', { reason: 'x', stack: 'Error: x\n    at here' })
    expect(lines[0]).toContain('ERROR: a fault\nError: x\n    at here\n')
    expect(lines[0]).toContain('{"reason":"x"}')
  })

  it('drops lines while stderr is blocked, then logs how many it dropped', () => {
    const { logger, lines, reader } = createLogger()
    logger.info('read')
    reader.isReading = false
    for (let count = 0; count < 5; count++) logger.info('lost')
    reader.isReading = true
    logger.info('read again')
    const entries = lines.map((line) => JSON.parse(line) as { msg: string; count?: number })
    expect(entries.map(({ msg, count }) => [msg, count])).toEqual([
      ['read', undefined],
      ['dropped log lines because stderr was not being read fast enough', 5],
      ['read again', undefined],
    ])
  })
})
