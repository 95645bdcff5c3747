import type { PageRequest } from '../../../base/page-collector.ts'

/** One page of named items. `next` is the name after which the next page starts, or null on the last page. */
export interface ItemPage<Item> {
  readonly items: readonly Item[]
  readonly next: string | null
}

interface PageSource<Item> {
  read(page: PageRequest): Promise<ItemPage<Item>>
  nameOf(item: Item): string
  isAllowed(name: string): boolean
}

/**
 * Builds a page from the result of a query for `limit + 1` items. The extra item shows whether there is a
 * next page.
 */
export function trimPage<Item>(
  found: readonly Item[],
  limit: number,
  nameOf: (item: Item) => string,
): ItemPage<Item> {
  const items = found.slice(0, limit)
  return { items, next: found.length > limit ? nameOf(items.at(-1)!) : null }
}

/** The page size for scanning ahead after a page in which the client may see no item. */
const SCAN_PAGE_SIZE = 1_000

/**
 * Reads one page of the items that a client is authorized to see. Neither the items nor the pagination cursor
 * reveal an unauthorized name.
 */
export async function readAuthorizedPage<Item>(
  page: PageRequest,
  { read, nameOf, isAllowed }: PageSource<Item>,
): Promise<ItemPage<Item>> {
  for (let request = page; ; ) {
    const found = await read(request)
    const { next } = found
    const allowed = found.items.filter((item) => isAllowed(nameOf(item)))
    const items = allowed.slice(0, page.limit)
    if (items.length === allowed.length && (next === null || isAllowed(next))) return { items, next }
    if (items.length > 0) return { items, next: nameOf(items.at(-1)!) }
    request = { ...page, after: next!, limit: SCAN_PAGE_SIZE }
  }
}
