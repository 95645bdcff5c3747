import { withRateLimit } from 'millrace-client'
import { millrace } from '@/lib/millrace'

// Your reverse proxy appends the last address. A client can forge the others.
const key = (request: Request) => request.headers.get('x-forwarded-for')?.split(',').at(-1)?.trim()

export const POST = withRateLimit(millrace, { limit: 'signups', key }, async (request) => {
  const name = new URL(request.url).searchParams.get('name') ?? 'stranger'
  const { id } = await millrace.jobs.enqueue('welcome', { name })
  return Response.json({ id }, { status: 202 })
})
