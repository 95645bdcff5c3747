import { expect, it } from 'vitest'
import { ShopSite, startOutsideServer } from './shop-site.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
/** The month includes 1 February, on which the tutorial's schedule sends Acme a statement. */
const START_MS = Date.parse('2027-01-10T00:00:00Z')
const END_DAY = 34
const NEWSLETTER_COUNT = 12_000
const MAILS_PER_REQUEST = 1_000
const PATIENTLY = { timeout: 300_000, interval: 20 }

type Counts = Record<'waiting' | 'running' | 'delayed' | 'failed', number>

const sorted = (items: readonly unknown[]) => items.map((item) => JSON.stringify(item)).sort()

it('accounts for every job, event and increment of a month with default settings', {
  timeout: 1_200_000,
}, async () => {
  const mailServer = await startOutsideServer()
  const globex = await startOutsideServer()
  const site = new ShopSite(START_MS, mailServer.url)
  const day = () => Math.floor((site.environment.wallMs() - START_MS) / DAY_MS)
  const queue = async (name: string) => (await site.cli<{ counts: Counts }>(`queue describe ${name}`))[0]!
  const mails: string[] = []
  const events = { acme: [] as object[], globex: [] as object[], initech: [] as object[] }

  /** Lets the queues finish or fail their jobs. Time skips only while no worker has a lease that would expire. */
  const drain = () =>
    expect
      .poll(async () => {
        const counts = [(await queue('mail')).counts, (await queue('billing')).counts]
        if (counts.some(({ waiting, running }) => waiting + running > 0)) return false
        if (counts.every(({ delayed }) => delayed === 0)) return true
        await site.skip(5_000)
        return false
      }, PATIENTLY)
      .toBe(true)

  async function sendMails(texts: readonly string[]) {
    mails.push(...texts)
    for (let start = 0; start < texts.length; start += MAILS_PER_REQUEST)
      expect(await site.post('/mails', texts.slice(start, start + MAILS_PER_REQUEST))).toBe(200)
  }

  async function tradeUntil(endDay: number) {
    while (day() < endDay) {
      const item = `item of day ${day()}`
      for (const [customer, sent] of Object.entries(events)) {
        // On a busy machine, the rate limit check can time out. Only accepted orders must have an event.
        if ((await site.post('/orders', { customer, item })) === 202)
          sent.push({ type: 'invoice.created', customer, item })
        await sendMails([`receipt for ${customer}: ${item}`])
      }
      await drain()
      if (day() % 3 === 0) await site.deploy()
      await site.skip(DAY_MS - ((site.environment.wallMs() - START_MS) % DAY_MS))
    }
  }

  await site.startBroker()
  await site.deploy()
  await site.cli(`webhook set globex ${globex.url} --topic webhook-events --tenant globex`)
  await site.cli('queue set mail --concurrency 40')
  await tradeUntil(2)

  // Globex's receiver stays dead for four weeks, which is longer than all retries and the topic's retention.
  globex.isUp = false
  await tradeUntil(4)

  // The mail server is down for two days, and the failed jobs go unnoticed for over three weeks.
  mailServer.isUp = false
  await sendMails(Array.from({ length: NEWSLETTER_COUNT }, (_, index) => `newsletter ${index}`))
  await tradeUntil(6)
  mailServer.isUp = true
  await tradeUntil(13)

  // The restored records are older than their retention.
  const storedEvents = () => site.cli<{ value: string }>('consume webhook-events --exit-at-end')
  const beforeRestore = await storedEvents()
  expect(beforeRestore).not.toEqual([])
  await site.restoreAfter(8 * DAY_MS)
  await site.skip(2 * HOUR_MS)
  expect(await storedEvents()).toEqual(expect.arrayContaining(beforeRestore))
  await site.cli('cluster release-retention --yes')
  await site.deploy()
  await tradeUntil(30)
  events.acme.push({ type: 'statement.ready', customer: 'acme' })
  expect(JSON.stringify(await storedEvents()), 'a dead receiver must not stop retention').not.toContain(
    'day 12',
  )

  expect((await queue('mail')).counts.failed).toBe(NEWSLETTER_COUNT + 2 * 3)
  await site.cli('job retry mail --state failed --yes')
  globex.isUp = true
  await site.cli('webhook resume globex')
  await site.cli('dlq redrive webhook-events.dlq')
  await tradeUntil(END_DAY)

  expect(events.globex.length).toBeGreaterThan(20)
  expect(sorted(mailServer.received)).toEqual(sorted(mails))
  expect(await site.cli('counter get usage mails')).toMatchObject([{ value: String(mails.length) }])
  // Webhooks are delivered at least once: a skip can end a request before its response has arrived.
  expect([...new Set(sorted(await site.acmeInbox()))]).toEqual(sorted(events.acme))
  expect([...new Set(globex.received)].sort()).toEqual(sorted(events.globex))
  const idle = { waiting: 0, running: 0, delayed: 0, failed: 0 }
  expect(await queue('mail')).toMatchObject({ counts: idle, concurrency: 40 })
  expect(await queue('billing')).toMatchObject({ counts: idle })
})
