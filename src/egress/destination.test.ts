import { expect, it } from 'vitest'
import { destinationOf } from './destination.ts'

it('a name with letters beyond ASCII is understood however often it is asked for', () => {
  const origins = new Set<unknown>()
  for (let count = 0; count < 50_000; count++) {
    const destination = destinationOf('https://b\u00fccher.example/')
    origins.add(typeof destination === 'string' ? destination : destination.origin)
  }
  expect([...origins]).toEqual(['https://xn--bcher-kva.example'])
})

it.each(['http://./', 'https://127.0.0.1../', 'https://a..example/'])(
  '%s has no host that can be found',
  (url) => {
    expect(destinationOf(url)).toMatch(/^invalid webhook URL/)
  },
)
