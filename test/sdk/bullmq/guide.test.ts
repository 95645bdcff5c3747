/** Runs each row of docs/guides/migrate-from-bullmq.md on BullMQ and on Millrace. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { findRedisServer } from '../../support/clients/external-clients.ts'
import { packageRoot } from '../../support/runtime/package-root.ts'
import { startRedisServer } from '../../support/runtime/redis-server.ts'
import { type HttpBroker, startHttpBroker } from '../brokers.ts'
import { MANAGEMENT_SCENARIOS } from './management-scenarios.ts'
import { QUEUE_SCENARIOS } from './queue-scenarios.ts'
import { openBullmq, openMillrace } from './systems.ts'
import { WORKER_SCENARIOS } from './worker-scenarios.ts'

const SCENARIOS = { ...QUEUE_SCENARIOS, ...WORKER_SCENARIOS, ...MANAGEMENT_SCENARIOS }
const guide = readFileSync(join(packageRoot, 'docs/guides/migrate-from-bullmq.md'), 'utf8')
const rows = Array.from(guide.matchAll(/^\| (?!BullMQ |-)(.*?) +\| (.*?) +\|$/gm), ([, row, text]) => [
  row!,
  text!,
])

it('has a scenario for each row, and marks exactly the rows that differ', () => {
  expect(Object.fromEntries(rows.map(([row, text]) => [row, text!.includes('**')]))).toEqual(
    Object.fromEntries(Object.entries(SCENARIOS).map(([row, { differs }]) => [row, differs !== undefined])),
  )
})

describe.skipIf(findRedisServer().missing)('the row', () => {
  let broker: HttpBroker
  let redis: Awaited<ReturnType<typeof startRedisServer>>
  let queueCount = 0

  beforeAll(async () => {
    ;[broker, redis] = await Promise.all([startHttpBroker(), startRedisServer()])
  })
  afterAll(() => Promise.all([broker?.kill(), redis?.kill()]))

  describe.concurrent.each(Object.entries(SCENARIOS))(
    '%s',
    (_row, { bullmq, millrace, same, differs = {} }) => {
      const expected = (side: 0 | 1) => ({
        ...same,
        ...Object.fromEntries(Object.entries(differs).map(([name, values]) => [name, values[side]])),
      })

      it('holds for BullMQ', async ({ expect, onTestFinished }) => {
        const system = await openBullmq(redis.url, `queue-${++queueCount}`, onTestFinished)
        expect(await bullmq(system)).toStrictEqual(expected(0))
      })

      it.for([
        ['', {}],
        [', if completed jobs are removed at once', { retentionJobs: 0 }],
      ] as const)('holds for Millrace%s', async ([, settings], { expect, onTestFinished }) => {
        const system = await openMillrace(broker, `queue-${++queueCount}`, settings, onTestFinished)
        expect(await millrace(system)).toStrictEqual(expected(1))
      })
    },
  )
})
