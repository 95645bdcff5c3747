import { setTimeout } from 'node:timers/promises'
import { millrace } from '@/lib/millrace'

await millrace.limits.set('signups', { limit: 5, window: '1m' })
await millrace.queues.set('welcome')
await millrace.schedules.set('greeting', {
  pattern: '0 9 * * MON',
  target: { queue: 'welcome', payload: { name: 'team' } },
})

const worker = millrace.jobs.worker('welcome', async ({ payload }, signal) => {
  console.log(`welcome, ${payload.name}`)
  await setTimeout(1_000, null, { signal }) // Send the email here.
})

async function shutDown() {
  await worker.stop({ timeoutMs: 20_000 })
  process.exit()
}
process.on('SIGINT', shutDown).on('SIGTERM', shutDown)
console.log('worker started')
