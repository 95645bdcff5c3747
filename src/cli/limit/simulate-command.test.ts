import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { jsonOf, runCli } from '../../../test/support/clients/run-cli.ts'

const START_MS = 1_700_000_000_000
/** The requests to replay against a rate limit, each as [seconds after `START_MS`, partition, user]. */
const REQUESTS = [
  [0, 0, 'ann'],
  [10, 0, 'bob'],
  [20, 0, 'ann'],
  [5, 1, 'ann'],
  [15, 1, 'ann'],
  [25, 1, 'ann'],
] as const

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.start({ 'num.partitions': '3' })
  const lines = REQUESTS.map(([seconds, partition, user]) => {
    const value = { json: { by: { user } } }
    const timestamp = START_MS + seconds * 1_000
    return `${JSON.stringify({ key: `p${partition}`, value, headers: { user }, partition, timestamp })}\n`
  })
  await runCli(broker.port, 'produce requests --from-json', { input: lines })
})
afterAll(() => broker.stop())

const cli = (args: string) => runCli(broker.port, `limit simulate ${args}`)

describe('limit simulate', () => {
  it('replays all partitions against a limit in timestamp order', async () => {
    const result = await cli('requests --limit 1 --window 10s --by all')
    expect(result.notes).toEqual(['the rate limit would have rejected 3 of 6 records, from 1 key'])
    expect(result.lines).toEqual(['KEY  REJECTED  FIRST', '-           3  2023-11-14T22:13:25.000Z'])
  })

  it.each(['value:by.user', 'header:user'])('counts by %s', async (by) => {
    const result = await cli(`requests --limit 1 --window 10s --by ${by} --json`)
    const keys = [{ key: 'ann', rejected: 2, firstMs: START_MS + 5_000 }]
    expect(jsonOf(result)).toEqual([{ topic: 'requests', records: 6, rejected: 2, rejectedKeys: 1, keys }])
  })

  it('replays only the range from --from to --until', async () => {
    const result = await cli('requests --limit 1 --window 1h --from @1700000005000 --until @1700000020000')
    expect(result.notes).toEqual(['the rate limit would have rejected 1 of 3 records, from 1 key'])
  })

  it.each([
    ['requests', 2, 'limit is required'],
    ['requests --limit 1 --window 1m --by user', 2, 'expected key, all, header:NAME or value:FIELD'],
    ['requests --limit 1 --algorithm concurrency', 2, 'cannot simulate a concurrency limit'],
    ['requets --limit 1 --window 1m', 3, 'did you mean requests?'],
  ])('rejects "%s" with a helpful error', async (args, exitCode, message) => {
    const result = await cli(args)
    expect(result.notes.join('\n')).toContain(message)
    expect(result.exitCode).toBe(exitCode)
  })
})
