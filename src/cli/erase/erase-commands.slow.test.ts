import { writeFileSync } from 'node:fs'
import { expect, it, onTestFinished, vi } from 'vitest'
import type { ErasureSummary } from '../../../sdk/javascript/src/generated/paths.ts'
import { runCli } from '../../../test/support/clients/run-cli.ts'
import { FaultyStore, OUTAGE } from '../../../test/support/fakes/faulty-store.ts'
import { AdminApi } from '../../../test/support/fixtures/admin-api.ts'
import { TIERED } from '../../../test/support/fixtures/archive-fixture.ts'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'
import { systemEnvironment } from '../../base/environment.ts'
import { DelayedCopies } from '../../broker/erasure/delayed-copies.ts'
import { TransactionalProducer } from '../../kafka-client/produce/transactional-producer.ts'

const WAIT = { timeout: 60_000, interval: 50 }

async function start(options: Parameters<typeof AdminApi.start>[0] = {}, topic: object = {}) {
  const api = await AdminApi.start(options)
  onTestFinished(() => api.stop())
  await api.call('POST', '/v1/topics', { name: 't', ...topic })
  const cli = async (line: string, typed?: string, { port, httpUrl } = api.brokers[0]!) => {
    const http = line.startsWith('erase') ? ` --http ${httpUrl}` : ''
    const { exitCode, out, notes } = await runCli(
      port,
      line + http,
      typed ? { input: [typed], isTyped: true } : {},
    )
    return `${exitCode}: ${out}${notes.join('\n')}`
  }
  const write = async (...keys: string[]) => {
    for (const key of keys)
      expect((await api.call('POST', '/v1/topics/t/records', { key, value: 'x' })).status).toBeLessThan(300)
  }
  const erase = async (keys: string[], user?: string) =>
    (await api.call<ErasureSummary>('POST', '/v1/erasures', { keys, confirm: true }, user)).body
  return { api, cli, write, erase }
}

function save(text: string): string {
  const file = `${testDirectory()}/keys.txt`
  writeFileSync(file, text)
  return file
}

const counts = (record_count: number | null, unmatched_key_count: number | null, is_count_exact = true) => ({
  record_count,
  unmatched_key_count,
  is_count_exact,
})

it('reports each removed record once on three brokers, also to a retry', async () => {
  const { api, cli, write } = await start({ brokerCount: 3 }, { partition_count: 3, replication_factor: 3 })
  await write(...'aaabcd')
  const command = 'erase --key a --key b --key z --yes --wait --idempotency-key ticket'
  const status = /^0: erasure (\w+): completed.*records removed: 4\nkeys that matched no record: 1\n/s
  const [, id] = status.exec(await cli(command))!
  for (const broker of api.brokers) {
    expect(await cli(`erase describe ${id} --wait`, undefined, broker)).toMatch(status)
    expect(await cli(command, undefined, broker)).toMatch(status)
  }
  expect(await cli('erase list')).toMatch(/RECORDS +UNMATCHED-KEYS\n.* 4 +1\n$/)
  expect(await cli('erase list --json')).toContain('"record_count":4,"unmatched_key_count":1')
}, 60_000)

it('stores a request that matches nothing, but fails without --allow-empty', async () => {
  const { api, cli } = await start()
  expect(await cli('erase --key a --yes')).toMatch(/^1: .*no record matched: .*--allow-empty/s)
  expect(await cli('erase --key a --yes --wait')).toMatch(/^1: .*completed.*records removed: 0/s)
  expect(await cli('erase --key a --yes --allow-empty')).toMatch(/^0: .*records to remove: 0/s)
  expect((await api.call('GET', '/v1/erasures')).body['erasures']).toMatchObject(Array(3).fill(counts(0, 1)))
}, 60_000)

it('names a padded key before it starts a request', async () => {
  const { cli, write } = await start()
  await write('ann', 'bob', '\ufeffeve', ' joe ', 'joe')
  for (const list of [
    'ann \n',
    ' id\n-----\n ann\n(1 row)\n',
    '"ann"\r\n',
    'ann,\r\n',
    'ann\u00a0',
    'bob\n\ufeffann',
  ])
    expect(await cli(`erase --keys-file ${save(list)} --yes`)).toMatch(
      /^1: .*matches no record, but 'ann' does\n.*nothing was erased/s,
    )
  expect(await cli('erase --key eve --yes')).toContain(
    "the key 'eve' matches no record, but '\\u{feff}eve' does",
  )
  expect(await cli('erase --key ann, --dry-run')).toMatch(/^0: .*but 'ann' does/s)
  expect(await cli('erase --key ann,', 'no\n')).toMatch(
    /^1: .*but 'ann' does.*would erase 0 records.*Type 'erase'/s,
  )
  expect(await cli('erase list')).toBe('0: no erasure requests')

  expect(await cli('erase --key ann, --yes --allow-empty')).toMatch(/^1: \w{24}\n.*similar keys stay/s)
  expect(await cli(`erase --keys-file ${save('\ufeff joe \r\r \rbob\r')} --yes --wait`)).toMatch(
    /^0: .*records removed: 2\nkeys that matched no record: 0\n.*the records of 'joe' stay/s,
  )
}, 60_000)

it('counts the records of open and aborted transactions, and those behind them', async () => {
  const { api, write, erase } = await start()
  const producer = await TransactionalProducer.open(await api.kafka(), 'ledger', 60_000)
  onTestFinished(() => producer.close())
  await producer.send('t', { key: Buffer.from('a'), value: null })
  await producer.abort()
  await producer.send('t', { key: Buffer.from('a'), value: null })
  await write('b')
  expect(await erase(['a', 'b'])).toMatchObject(counts(3, 0))
})

it('shows no count to a user who may not read the records, and a bound if it may read some', async () => {
  const { api, write, erase } = await start({ isSecured: true })
  await api.call('POST', '/v1/topics', { name: 'u' })
  await write('a', 'b', 'c')
  const allow = (operation: string, name: string) =>
    api.call('POST', '/v1/access/rules', {
      rules: [{ principal: 'User:alice', operation, type: 'topic', name }],
    })
  await allow('delete', '*')
  expect(await erase(['a'], 'alice')).toMatchObject(counts(null, null, false))
  await allow('read', 't')
  expect(await erase(['z'], 'alice')).toMatchObject(counts(null, null, false))
  expect(await erase(['b', 'z'], 'alice')).toMatchObject(counts(1, 1, false))
  const { id } = await erase(['c'])
  const scope = [{ operation: 'delete', type: 'topic', name: 'u' }]
  const { body: apiKey } = await api.call<{ key: string }>('POST', '/v1/api-keys', { scope })
  const { body } = await api.call('GET', `/v1/erasures/${id}`, undefined, { token: apiKey.key })
  expect(body).toMatchObject(counts(null, null, false))
})

it('takes the totals of the dry run if its own count is too slow', async () => {
  const { api, write, erase } = await start()
  await write('a', 'a', 'b')
  await api.call('POST', '/v1/erasures/preview', { keys: ['a', 'z'] })
  const stalled = vi.spyOn(DelayedCopies.prototype, 'count').mockReturnValue(new Promise(() => {}))
  onTestFinished(() => stalled.mockRestore())
  expect(await Promise.all([erase(['a', 'z']), erase(['b'])])).toMatchObject([
    counts(2, 1),
    counts(null, null, false),
  ])
}, 60_000)

it('ignores the totals of a dry run if its own partial count has found more', async () => {
  let skippedMs = 0
  const environment = { ...systemEnvironment, monotonicMs: () => systemEnvironment.monotonicMs() + skippedMs }
  const { api, write, erase } = await start({ dependencies: { environment } })
  await api.call('POST', '/v1/topics', { name: 'u' })
  await api.call('POST', '/v1/erasures/preview', { keys: ['a'] })
  await write('a', 'a')
  // The first topic takes a whole page's time, and the second never ends.
  const slow = vi.spyOn(DelayedCopies.prototype, 'count').mockImplementation(async (topic) => {
    if (topic !== 't') return new Promise(() => {})
    skippedMs += 1_100
    return { count: 0, isComplete: true }
  })
  onTestFinished(() => slow.mockRestore())
  expect(await erase(['a'])).toMatchObject(counts(2, 0, false))
}, 60_000)

it('counts archived records, and starts a request while the archive is down', async () => {
  const store = new FaultyStore()
  const settings = { 'remote.storage.url': '/archive', 'log.retention.check.interval.ms': '20' }
  const { cli, write } = await start({ settings, dependencies: { archiveStore: store } }, { configs: TIERED })
  await write(...'aab')
  await expect.poll(() => cli('topic describe t'), WAIT).toMatch(/size: 0 B local, [1-9]/)
  store.fault = OUTAGE
  expect(await cli('erase --key b --yes')).toMatch(/^0: .*records to remove: unknown/s)
  store.fault = null
  expect(await cli('erase --key a --yes --wait')).toMatch(/^0: .*records removed: 2\n/s)
}, 120_000)

it('does not list erased dead letters as pending', async () => {
  const { api, cli } = await start()
  await api.call('POST', '/v1/topics', { name: 't.dlq' })
  await api.call(
    'POST',
    '/v1/topics/t.dlq/records',
    [...'aba'].map((key) => ({ key, value: 'x' })),
  )
  await cli('erase --key a --yes --wait')
  expect(await cli('dlq list --json')).toContain('"records":1,"pending":1')
}, 60_000)
