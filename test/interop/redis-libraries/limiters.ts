import { once } from 'node:events'
import { createRequire } from 'node:module'
import type { AddressInfo } from 'node:net'
import express from 'express'
import { rateLimit } from 'express-rate-limit'
import fastify from 'fastify'
import { type RedisReply, RedisStore, type SendCommandFn } from 'rate-limit-redis'
import { RateLimiterRedis, RateLimiterRes } from 'rate-limiter-flexible'
import { expect } from 'vitest'
import type { Clients } from './deployments.ts'

/** Loaded without its types, which would change Fastify's route types for the whole project. */
const fastifyLimiter = createRequire(import.meta.url)('@fastify/rate-limit')

/** Allows `limit` requests in each window. */
export interface Rule {
  readonly key: string
  readonly limit: number
  readonly windowMs: number
}

/** One application instance's rate limiter. */
export interface Limiter {
  /** Resolves to whether a request is allowed. Rejects if the store fails. */
  hit(): Promise<boolean>
  close(): unknown
}

/** The rate-limit libraries by name, each configured as its documentation shows. */
export const LIMITERS: Record<string, (clients: Clients, rule: Rule) => Promise<Limiter>> = {
  'rate-limiter-flexible with ioredis': ({ ioredis }, rule) => flexible({ storeClient: ioredis }, rule),
  'rate-limiter-flexible with node-redis': ({ nodeRedis }, rule) =>
    flexible({ storeClient: nodeRedis, useRedisPackage: true }, rule),
  'express-rate-limit with ioredis': ({ ioredis }, rule) =>
    expressApp((name, ...args) => ioredis.call(name, ...args) as Promise<RedisReply>, rule),
  'express-rate-limit with node-redis': ({ nodeRedis }, rule) =>
    expressApp((...args) => nodeRedis.sendCommand(args), rule),
  '@fastify/rate-limit': fastifyApp,
}

async function flexible(
  store: { readonly storeClient: unknown; readonly useRedisPackage?: boolean },
  { key, limit, windowMs }: Rule,
): Promise<Limiter> {
  const limiter = new RateLimiterRedis({ ...store, points: limit, duration: windowMs / 1_000 })
  return {
    hit: () =>
      limiter.consume(key).then(
        () => true,
        (reason: unknown) => (reason instanceof RateLimiterRes ? false : Promise.reject(reason)),
      ),
    close: () => {},
  }
}

async function expressApp(sendCommand: SendCommandFn, { key, limit, windowMs }: Rule): Promise<Limiter> {
  const server = express()
    .use(rateLimit({ limit, windowMs, store: new RedisStore({ sendCommand, prefix: key }) }))
    .get('/', (_, response) => void response.end())
    .listen(0, '127.0.0.1')
  await once(server, 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  return {
    async hit() {
      const response = await fetch(url)
      return isAllowed(response.status, await response.text())
    },
    close: () => server.close(),
  }
}

async function fastifyApp({ ioredis }: Clients, { key, limit, windowMs }: Rule): Promise<Limiter> {
  const app = fastify()
  await app.register(fastifyLimiter, { redis: ioredis, nameSpace: key, max: limit, timeWindow: windowMs })
  app.get('/', async () => '')
  return {
    async hit() {
      const { statusCode, body } = await app.inject('/')
      return isAllowed(statusCode, body)
    },
    close: () => app.close(),
  }
}

function isAllowed(status: number, body: string): boolean {
  expect([200, 429], body).toContain(status)
  return status === 200
}
