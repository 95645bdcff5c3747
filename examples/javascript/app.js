// A rate-limited endpoint that enqueues a job, and a worker that runs the job.
import express from 'express'
import { expressRateLimit, Millrace } from 'millrace-client'

const millrace = new Millrace()
await millrace.limits.set('signups', { limit: 5, window: '1m' })
await millrace.queues.set('welcome')

const worker = millrace.jobs.worker('welcome', async ({ payload }) => {
  console.log(`welcome, ${payload.name}`)
  return 'sent'
})

const app = express()
app.post('/signups', expressRateLimit(millrace, { limit: 'signups' }), async (request, response) => {
  const { id } = await millrace.jobs.enqueue('welcome', { name: request.query.name ?? 'stranger' })
  response.status(202).json({ id })
})

const server = app.listen(process.env.PORT ?? 8000, '127.0.0.1', (error) => {
  if (error) throw error
  console.log(`listening on http://127.0.0.1:${server.address().port}`)
})

async function shutDown() {
  await new Promise((resolve) => server.close(resolve))
  await worker.stop()
  await millrace.close()
}
process.once('SIGINT', shutDown).once('SIGTERM', shutDown)
