/** An Express application behind a rate limiter, for the middleware benchmark. */
import express, { type RequestHandler } from 'express'
import { rateLimit } from 'express-rate-limit'
import { Redis } from 'ioredis'
import { type RedisReply, RedisStore } from 'rate-limit-redis'
import { expressRateLimit, Millrace } from '../../sdk/javascript/src/node-client.ts'

/** The application's port, and the server that stores its rate limit. */
export interface MiddlewareApp {
  readonly port: number
  readonly store: 'millrace' | 'redis'
  readonly storePort: number
}

/** High enough that every request is allowed. */
const LIMIT = 1_000_000

const key = (request: express.Request): string => request.get('x-user')!

async function millraceMiddleware(port: number): Promise<RequestHandler> {
  const millrace = new Millrace(`http://127.0.0.1:${port}`)
  await millrace.limits.set('api', { algorithm: 'fixed_window', limit: LIMIT, window: '1m' })
  // Failing open would count unchecked requests.
  return expressRateLimit(millrace, { limit: 'api', key, failClosed: true })
}

function redisMiddleware(port: number): RequestHandler {
  const redis = new Redis(port, '127.0.0.1')
  const sendCommand = (command: string, ...args: string[]) =>
    redis.call(command, ...args) as Promise<RedisReply>
  return rateLimit({
    limit: LIMIT,
    windowMs: 60_000,
    keyGenerator: key,
    standardHeaders: 'draft-7',
    legacyHeaders: false,
    store: new RedisStore({ sendCommand }),
  })
}

const { port, store, storePort }: MiddlewareApp = JSON.parse(process.argv[2]!)
express()
  .use(store === 'millrace' ? await millraceMiddleware(storePort) : redisMiddleware(storePort))
  .get('/', (_, response) => response.send('hello'))
  .listen(port, '127.0.0.1', () => console.log('listening'))
