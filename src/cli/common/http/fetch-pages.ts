import type { BrokerHttpClient } from './broker-http-client.ts'
import { bodyOrThrow } from './broker-http-client.ts'

const PAGE_SIZE_MAX = 1_000

/** The items fetched from a paginated HTTP endpoint, and whether more exist. */
export interface PagedItems<Item> {
  readonly items: readonly Item[]
  readonly hasMore: boolean
}

/**
 * Fetches up to `count` items from a cursor-paginated HTTP endpoint. `itemsField` names the array in each
 * page, and `query` holds the filters.
 * @throws CliError if a request fails
 */
export async function fetchPages<Item>(
  http: BrokerHttpClient,
  path: string,
  itemsField: string,
  count: number,
  query: Readonly<Record<string, string>> = {},
): Promise<PagedItems<Item>> {
  const items: Item[] = []
  let cursor: string | null = ''
  while (cursor !== null && items.length < count) {
    const limit = String(Math.min(PAGE_SIZE_MAX, count - items.length))
    const page = bodyOrThrow(
      await http.requestJson('GET', `${path}?${new URLSearchParams({ ...query, cursor, limit })}`),
    ) as { readonly next: string | null } & Readonly<Record<string, readonly Item[]>>
    items.push(...page[itemsField]!)
    cursor = page.next
  }
  return { items: items.slice(0, count), hasMore: cursor !== null }
}
