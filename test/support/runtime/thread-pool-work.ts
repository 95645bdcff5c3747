import crypto from 'node:crypto'
import files from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import zlib from 'node:zlib'

/** The names that Node.js gives to file and DNS requests. A dynamic import is a series of file requests. */
const POOL_REQUEST = /^(FSReq|CloseReq|GetAddrInfo)/

type Functions = Record<string, (...args: unknown[]) => unknown>

/** The running calls that Node.js does not list. Null until they are counted. */
let callCount: number | null = null

/**
 * Returns whether this process waits for the libuv thread pool. Hashing and compression are included from the first
 * call on.
 */
export function isThreadPoolBusy(): boolean {
  if (callCount === null) countCalls()
  return callCount! > 0 || process.getActiveResourcesInfo().some((name) => POOL_REQUEST.test(name))
}

function countCalls(): void {
  callCount = 0
  countUntilCallback(crypto as unknown as Functions, 'pbkdf2')
  for (const name of ['gzip', 'gunzip']) countUntilCallback(zlib as unknown as Functions, name)
  for (const name of ['digest', 'verify']) countUntilSettled(crypto.subtle as unknown as Functions, name)
  // Node.js 26 runs each of these as one job that it does not list.
  for (const name of ['readFile', 'writeFile']) countUntilSettled(files as unknown as Functions, name)
  syncBuiltinESMExports()
}

function countUntilCallback(owner: Functions, name: string): void {
  const original = owner[name]!
  owner[name] = (...args) => {
    const callback = args.pop() as Functions[string]
    original(...args, (...results: unknown[]) => {
      callCount!--
      callback(...results)
    })
    callCount!++
  }
}

function countUntilSettled(owner: Functions, name: string): void {
  const original = owner[name]!
  owner[name] = (...args) => {
    callCount!++
    return (original.apply(owner, args) as Promise<unknown>).finally(() => callCount!--)
  }
}
