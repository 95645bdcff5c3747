import { expect, it, vi } from 'vitest'
import { reservingLinkOf } from './link-selection.ts'
import { LINK_DEFINITION } from './links.ts'

it('parses a link once for all names, and again after a change', () => {
  const definitionOf = (pattern: string) => JSON.stringify({ name: 'l', prefix: '', topics: [pattern] })
  const configs = new Map([[LINK_DEFINITION, definitionOf('a*')]])
  const image = { links: new Map([['l', configs]]) }
  const reserve = () => ['a1', 'a2', 'b1'].map((name) => reservingLinkOf(image, name))
  const parse = vi.spyOn(JSON, 'parse')
  expect(reserve()).toEqual(['l', 'l', null])
  expect(parse).toHaveBeenCalledOnce()
  parse.mockRestore()
  configs.set(LINK_DEFINITION, definitionOf('b*'))
  expect(reserve()).toEqual([null, null, 'l'])
})
