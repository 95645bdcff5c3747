import { expect, it } from 'vitest'
import { ByteAccount } from './byte-account.ts'

it("charges a child account's bytes to its parent too", () => {
  const parent = new ByteAccount(100)
  const child = new ByteAccount(60, parent)
  const sibling = new ByteAccount(60, parent)
  child.add(50)
  sibling.add(30)
  expect([child.usedBytes, sibling.usedBytes, parent.usedBytes]).toEqual([50, 30, 80])
  child.add(-20)
  expect([child.usedBytes, parent.usedBytes]).toEqual([30, 60])
})

it('enforces the limits of both the child and the parent', () => {
  const parent = new ByteAccount(100)
  const child = new ByteAccount(60, parent)
  const sibling = new ByteAccount(60, parent)
  sibling.add(60)
  expect(child.fits(40)).toBe(true)
  expect(child.fits(41)).toBe(false)
  expect(child.fitsLocally(41)).toBe(true)
  expect(child.fitsLocally(61)).toBe(false)
})

it('rejects only growth when it is over its limit', () => {
  const account = new ByteAccount(10)
  account.add(20)
  expect(account.fits(0)).toBe(true)
  expect(account.fits(-1)).toBe(true)
  expect(account.fits(1)).toBe(false)
})

it('releases all its bytes from the parent when it is cleared', () => {
  const parent = new ByteAccount(100)
  const child = new ByteAccount(60, parent)
  child.add(50)
  child.clear()
  expect([child.usedBytes, parent.usedBytes]).toEqual([0, 0])
  expect(parent.fits(100)).toBe(true)
})

it('grants the guaranteed bytes even if the parent is full', () => {
  const parent = new ByteAccount(100)
  const child = new ByteAccount(60, parent, 20)
  parent.add(100)
  expect(child.fits(20)).toBe(true)
  child.add(20)
  expect(child.fits(1)).toBe(false)
})
