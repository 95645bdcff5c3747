import type { Redis } from 'ioredis'
import { afterAll } from 'vitest'
import type { BuiltInService } from '../../../src/state-machine/service/define-service.ts'
import { openApiFetch } from '../clients/openapi-fetch.ts'
import { MemoryBroker } from './memory-broker.ts'

/** Starts a broker with HTTP and Redis listeners, for all tests of a file. */
export async function startServiceBroker(service: BuiltInService) {
  const listeners = { 'http.listener': '127.0.0.1:0', 'resp.listener': '127.0.0.1:0' }
  const broker = await MemoryBroker.start(listeners, { services: [service] })
  afterAll(() => broker.stop())
  return broker
}

/** Connects a Redis client, for all tests of a file. */
export async function connectRedis({ broker }: MemoryBroker, { stringNumbers = false } = {}): Promise<Redis> {
  const { Redis } = await import('ioredis')
  const redis = new Redis(broker.resp!.port, '127.0.0.1', { retryStrategy: () => null, stringNumbers })
  afterAll(() => redis.disconnect())
  return redis
}

/** Returns a function that sends JSON to a path after `prefix`, and validates the response against OpenAPI. */
export function jsonRequester(broker: MemoryBroker, prefix: string) {
  const checkedFetch = openApiFetch()
  return async (method: string, path: string, body?: unknown, init: RequestInit = {}) => {
    const headers = { ...init.headers, 'content-type': 'application/json' }
    const json = body !== undefined && { headers, body: JSON.stringify(body) }
    const response = await checkedFetch(broker.httpUrl + prefix + path, { method, ...init, ...json })
    return { status: response.status, body: (await response.json()) as Record<string, unknown> }
  }
}
