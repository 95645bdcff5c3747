import { expect, it, vi } from 'vitest'
import { reservingLinkOf } from './link-selection.ts'
import { LINK_DEFINITION } from './links.ts'

it('parses a link once for all names, and again after a change', () => {
  const definitionOf = (pattern: string) => JSON.stringify({ name: 'l', prefix: '', topics: [pattern] })
  const configsOf = (pattern: string) => new Map([[LINK_DEFINITION, definitionOf(pattern)]])
  const image = { links: new Map([['l', configsOf('a*')]]) }
  const reserve = () => ['a1', 'a2', 'b1'].map((name) => reservingLinkOf(image, name))
  const parse = vi.spyOn(JSON, 'parse')
  expect(reserve()).toEqual(['l', 'l', null])
  expect(parse).toHaveBeenCalledOnce()
  parse.mockRestore()
  image.links.set('l', configsOf('b*'))
  expect(reserve()).toEqual([null, null, 'l'])
})
