import { expect, it } from 'vitest'
import { parseDestination } from './destination.ts'

it('parses an internationalized host name consistently over many calls', () => {
  const origins = new Set<unknown>()
  for (let count = 0; count < 50_000; count++) {
    const destination = parseDestination('https://b\u00fccher.example/')
    origins.add(typeof destination === 'string' ? destination : destination.origin)
  }
  expect([...origins]).toEqual(['https://xn--bcher-kva.example'])
})

it.each(['http://./', 'https://127.0.0.1../', 'https://a..example/'])(
  'rejects the invalid host in %s',
  (url) => {
    expect(parseDestination(url)).toMatch(/^invalid webhook URL/)
  },
)

it.each([
  ['https://shop.example@127.0.0.1/', '127.0.0.1'],
  ['https://shop.example:443@127.0.0.1/', '127.0.0.1'],
  ['https://a@shop.example%2F@[::1]/', '::1'],
  ['https://127.0.0.1#@shop.example/', '127.0.0.1'],
])('gives the egress policy the real host of %s', (url, host) => {
  expect(parseDestination(url)).toMatchObject({ host, origin: expect.not.stringContaining('shop') })
})
