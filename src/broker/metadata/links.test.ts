import { expect, it } from 'vitest'
import type { Link } from '../../model/broker/link.ts'
import { invalidLinkNames, LINK_DEFINITION, linkOf, validateStoredLink } from './links.ts'

const LINK: Link = {
  name: 'l',
  bootstrap: ['a:1'],
  sourceClusterId: 'c',
  topics: ['t'],
  prefix: 'a.',
  groups: ['*'],
  excludedGroups: ['g'],
  copiesAcls: true,
  isPaused: false,
}

const configsOf = (link: unknown) => new Map([[LINK_DEFINITION, JSON.stringify(link)]])
const imageOf = (configs: ReadonlyMap<string, string>) => ({ links: new Map([['l', configs]]) })

it('parses a link once', () => {
  const image = imageOf(configsOf(LINK))
  expect([linkOf(image, 'l'), linkOf(image, 'other'), invalidLinkNames(image)]).toEqual([LINK, null, []])
  expect(linkOf(image, 'l')).toBe(linkOf(image, 'l'))
})

it.each([
  new Map([[LINK_DEFINITION, '{']]),
  new Map([['other', '']]),
  ...[null, { ...LINK, name: 'm' }, { ...LINK, topics: 't' }, { ...LINK, owner: {} }].map(configsOf),
])('rejects the invalid link %#, reports it, and reads it as a paused one without a source', (configs) => {
  const image = imageOf(configs)
  expect(validateStoredLink('l', configs)).toContain('schema')
  expect(invalidLinkNames(image)).toEqual(['l'])
  expect(linkOf(image, 'l')).toMatchObject({ name: 'l', isPaused: true, bootstrap: [], copiesAcls: false })
})

it('keeps the names of an invalid link, and lets an operator fail it over, but not resume it', () => {
  const link = linkOf(imageOf(configsOf({ ...LINK, login: 1 })), 'l')
  expect(link).toMatchObject({ topics: ['t'], prefix: 'a.' })
  const isStored = (changes: Partial<Link>) =>
    validateStoredLink('l', configsOf({ ...link, ...changes })) === null
  expect([{ isPromoted: true }, { promotedTopics: ['t'] }, { isPaused: false }].map(isStored)).toEqual([
    true,
    true,
    false,
  ])
})
