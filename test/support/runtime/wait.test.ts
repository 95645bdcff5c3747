import { pbkdf2, subtle } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'
import { expect, it } from 'vitest'
import { ManualEnvironment } from '../../../src/base/environment.ts'
import { advanceUntilSettled, nextTurn } from './wait.ts'

it.each<[string, () => Promise<unknown>]>([
  ['hashes a password', () => promisify(pbkdf2)('secret', 'salt', 20_000, 32, 'sha256')],
  ['compresses', () => promisify(gzip)(Buffer.alloc(2_000_000))],
  ['runs a Web Crypto call', () => subtle.digest('SHA-256', Buffer.alloc(4_000_000))],
  ['reads a file', () => readFile(new URL(import.meta.url))],
])('stops a manual clock while the thread pool %s', async (_, work) => {
  const environment = new ManualEnvironment()
  const elapsedMs = async () => {
    await nextTurn()
    await nextTurn()
    const startMs = environment.monotonicMs()
    await work()
    return environment.monotonicMs() - startMs
  }
  expect(await advanceUntilSettled(environment, elapsedMs())).toBe(0)
})
