import { expect, it } from 'vitest'
import { ByteAccount } from '../../base/byte-account.ts'
import { RespInputBuffer } from './resp-input-buffer.ts'

it('buffers bytes until they are dropped, and releases its memory when empty', () => {
  const account = new ByteAccount(1_000)
  const input = new RespInputBuffer(account)
  const source = Buffer.from('0123456789')
  expect(input.append(source, 2, 6)).toBe(true)
  expect(input.append(source, 8, 10)).toBe(true)
  input.drop(1)
  expect(input.bytes.toString('latin1', 0, input.length)).toBe('34589')
  expect(account.usedBytes).toBeGreaterThan(0)
  input.drop(5)
  expect(account.usedBytes).toBe(0)
})

it('rejects an append beyond the memory limit and keeps the buffered bytes', () => {
  const account = new ByteAccount(1_000)
  const first = new RespInputBuffer(account)
  const second = new RespInputBuffer(account)
  expect(first.append(Buffer.alloc(900, 'x'), 0, 900)).toBe(true)
  expect(second.append(Buffer.alloc(200), 0, 200)).toBe(false)
  expect(first.append(Buffer.alloc(200), 0, 200)).toBe(false)
  expect(first.length).toBe(900)
  first.drop(900)
  expect(second.append(Buffer.alloc(200), 0, 200)).toBe(true)
})
