import { afterAll, beforeAll, expect, test } from 'vitest'
import { chunksOf } from '../../src/base/collections.ts'
import { commitOffsets, toCommitTopics } from '../../src/sdk/kafka/committed-offsets.ts'
import { useBrowser } from '../support/browser/console-page.ts'
import { createTopics } from '../support/clients/kafka-request-helpers.ts'
import { AdminApi } from '../support/fixtures/admin-api.ts'

const NUMBERS = Array.from({ length: 10_000 }, (_, index) => String(index).padStart(4, '0'))
/** Other processes can only add time, so the best of several attempts is compared with each limit. */
const ATTEMPTS_MAX = 20

const open = useBrowser()
let api: AdminApi
beforeAll(async () => {
  api = await AdminApi.start()
  const kafka = await api.kafka()
  const client = await api.brokers[0]!.connect()
  for (const chunk of chunksOf(NUMBERS, 1_000))
    expect(
      await createTopics(
        client,
        chunk.map((number) => `topic-${number}`),
      ),
    ).toBe(0)
  const offsetsOf = (number: string) => [{ topic: `topic-${number}`, partition: 0, offset: 0 }]
  // Waits for the coordinators. It opens a connection per group, which is too costly for the other groups.
  for (const number of NUMBERS.slice(0, 3)) await commitOffsets(kafka, `group-${number}`, offsetsOf(number))
  for (const chunk of chunksOf(NUMBERS, 100))
    await Promise.all(
      chunk.map((number) =>
        kafka.sendToNode(
          1,
          'OffsetCommit',
          { groupId: `group-${number}`, topics: toCommitTopics(offsetsOf(number)) },
          { versionMax: 9 },
        ),
      ),
    )
  await api.call('POST', '/v1/topics/topic-7777/records', { value: 'x' })
}, 180_000)
afterAll(() => api.stop(), 60_000)

async function expectBelow(label: string, limitMs: number, measureMs: () => Promise<number>): Promise<void> {
  const timesMs: number[] = []
  while (timesMs.length < 3 || (timesMs.length < ATTEMPTS_MAX && Math.min(...timesMs) >= limitMs))
    timesMs.push(await measureMs())
  console.info(`${label}: ${timesMs.map(Math.round).join(', ')} ms`)
  expect(Math.min(...timesMs), label).toBeLessThan(limitMs)
}

/** Returns the longest event loop turn during `work`, without the time that the process was descheduled. */
async function longestBlockMs(work: () => Promise<unknown>): Promise<number> {
  let longestMs = 0
  let [lastMs, lastUsage] = [performance.now(), process.cpuUsage()]
  const sample = () => {
    const { user, system } = process.cpuUsage(lastUsage)
    longestMs = Math.max(longestMs, Math.min(performance.now() - lastMs, (user + system) / 1000))
    lastMs = performance.now()
    lastUsage = process.cpuUsage()
  }
  const timer = setInterval(sample, 1)
  await work().finally(() => clearInterval(timer))
  sample()
  return longestMs
}

test('surveys the lag of all groups without a long pause', async () => {
  const startMs = performance.now()
  const blockMs = await longestBlockMs(() => fetch(`${api.httpUrl}/v1/groups?sort=lag`))
  console.info(
    `first survey: ${Math.round(performance.now() - startMs)} ms, longest block ${Math.round(blockMs)} ms`,
  )
  // The result is cached, so this is a single attempt that includes compilation and garbage collection.
  expect(blockMs).toBeLessThan(250)
})

test.each(['topics?search=1', 'groups?sort=name', 'groups?sort=lag', 'groups?topic=topic-7777'])(
  'GET /v1/%s blocks the event loop for less than 10 ms',
  (path) =>
    expectBelow(`longest block of ${path}`, 10, () =>
      longestBlockMs(async () => {
        const response = await fetch(`${api.httpUrl}/v1/${path}&limit=50&details=true`)
        expect(response.status, await response.text()).toBe(200)
      }),
    ),
)

test.each([
  ['topic', 'Filter by name'],
  ['group', 'Filter by group ID'],
])('lists, pages and filters 10,000 %ss', async (noun, filter) => {
  const ui = await open(api.httpUrl, `${noun}s`)
  await ui.page.addInitScript(`new MutationObserver(() => {
    if (document.querySelector('tbody a')) window.shownAtMs ??= performance.now()
  }).observe(document, { childList: true, subtree: true })`)
  await expectBelow(`page load with 10,000 ${noun}s`, 1_000, async () => {
    await ui.page.reload({ waitUntil: 'commit' })
    await ui.see(`${noun}-0049`)
    return ui.page.evaluate<number>('window.shownAtMs')
  })
  await ui.see(`10,000 ${noun}s`)
  await ui.click('Next')
  await ui.see(`${noun}-0099`)
  await ui.fill({ [filter]: '7777' }, ui.page)
  await ui.see(noun === 'topic' ? /^\d+ B$/ : 'topic-7777', ui.row(`${noun}-7777`))
})

test('finds the one group that lags', async () => {
  const ui = await open(api.httpUrl, 'groups?sort=lag')
  await ui.see('topic-7777', ui.row('group-7777'))
  await ui.see('1 group')
})
