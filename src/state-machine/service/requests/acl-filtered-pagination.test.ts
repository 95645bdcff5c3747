import { expect, it } from 'vitest'
import type { PageRequest } from '../../../base/page-collector.ts'
import { readAuthorizedPage, trimPage } from './acl-filtered-pagination.ts'

const NAMES = Array.from({ length: 2_500 }, (_, index) => String(index).padStart(4, '0'))

/** Pages through the authorized names, and returns them along with the cursor of each page. */
async function readAllPages(limit: number, isAllowed: (name: string) => boolean) {
  const names: string[] = []
  const cursors: (string | null)[] = []
  for (let after: string | null = ''; after !== null; ) {
    const request: PageRequest = { prefix: '', after, limit }
    const page: Awaited<ReturnType<typeof readAuthorizedPage<string>>> = await readAuthorizedPage<string>(
      request,
      {
        read: async (part) => {
          const found = NAMES.filter((name) => name > part.after).slice(0, part.limit + 1)
          return trimPage(found, part.limit, String)
        },
        nameOf: String,
        isAllowed,
      },
    )
    expect(page.items.length).toBeLessThanOrEqual(limit)
    names.push(...page.items)
    cursors.push(page.next)
    after = page.next
  }
  return { names, cursors }
}

it.each([
  ['all', () => true],
  ['none', () => false],
  ['every third', (name: string) => Number(name) % 3 === 0],
  ['few', (name: string) => ['0003', '1200', '2499'].includes(name)],
])(
  'lists each authorized name once and leaks no other name in a cursor (authorized: %s)',
  async (_, isAllowed) => {
    for (const limit of [7, 100]) {
      const { names, cursors } = await readAllPages(limit, isAllowed)
      expect(names).toEqual(NAMES.filter(isAllowed))
      for (const cursor of cursors) expect(cursor === null || isAllowed(cursor)).toBe(true)
    }
  },
)
