import { expect, it } from 'vitest'
import { fromApiNames, toApiNames } from './api-field-names.ts'

const common = { url: 'https://shop.example/hook', topics: ['orders'] }

it('maps API field names to the stored keys and back, keeping their order', () => {
  const api = { max_parked: 5, tls: { ca: 'ca', certificate: 'own' }, ...common }
  const stored = { parked_max: 5, tls: { authority: 'ca', certificate: 'own' }, ...common }
  expect(JSON.stringify(fromApiNames(api))).toBe(JSON.stringify(stored))
  expect(JSON.stringify(toApiNames(stored))).toBe(JSON.stringify(api))
})

it('adds no fields to a definition that has none to rename', () => {
  expect(fromApiNames(common)).toStrictEqual(common)
  expect(toApiNames(common)).toStrictEqual(common)
})
