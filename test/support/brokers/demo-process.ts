import { startChild } from '../runtime/child-process.ts'
import { builtFile } from '../runtime/package-root.ts'

/** The console pages that the demo fills: a name, the URL fragment, and text that shows that data has arrived. */
export const DEMO_PAGES = [
  ['overview', '', 'crm-sync'],
  ['topics', 'topics', 'page-views'],
  ['records', 'topics/orders', 'order-1'],
  ['groups', 'groups', 'fulfilment'],
  ['group', 'groups/analytics', 'orders'],
  ['dead-letters', 'dead-letters/billing.dlq', 'unsupported currency'],
  ['work-queue', 'groups/label-printers', 'printer-3'],
  ['failed-jobs', 'dead-letters/dlq.shipping-labels', '"address":null'],
  ['delayed', 'delayed/delay.cart-reminders', 'cart-1'],
  ['webhooks', 'webhooks', 'warehouse'],
  ['webhook', 'webhooks/crm-sync', 'API v1 was retired'],
  ['queues', 'queues', 'thumbnails'],
  ['queue', 'queues/emails', '@example.com'],
  ['schedules', 'schedules', 'daily-summary'],
  ['schedule', 'schedules/sync-exchange-rates', 'the API key has expired'],
  ['limit', 'limits/api', 'bruno'],
  ['counter', 'counters/page-views/home', 'espresso-beans'],
  ['lock', 'locks/reindex-catalog', 'worker-3'],
  ['keyspace', 'keyspace', 'semaphore:exports'],
  ['transactions', 'cluster?tab=transactions', 'stock-updater'],
  ['access', 'access', 'checkout-service'],
] as const

/** Starts `millrace demo` on free ports. Stop it with `child.kill('SIGINT')`. */
export async function startDemo(brokerCount: number) {
  const args = [
    builtFile('bin/millrace.cjs'),
    'demo',
    '--json',
    '--free-ports',
    '--brokers',
    `${brokerCount}`,
  ]
  const { child, match } = await startChild(process.execPath, args, {
    pattern: /^\{"console".*\}$/m,
    withinMs: 60_000,
  })
  return { child, ...(JSON.parse(match[0]) as { http: string; data_directory: string }) }
}
