import { Option } from 'commander'
import { parseCount } from '../option-parsers.ts'

const PAGE_SIZE_MAX = 1_000

/** The `--prefix` and `--count` options of the commands that list resources by name. */
export interface ListOptions {
  readonly prefix: string
  readonly count: number
}

/** Returns the `--count` option of a command that lists all of its `items` by default. */
export function countOption(items: string): Option {
  return new Option('--count <count>', `maximum number of ${items} to list`)
    .argParser(parseCount)
    .default(Number.POSITIVE_INFINITY, 'all')
}

type PageOf<Field extends string> = Record<Field, unknown[]> & { readonly next: string | null }

/**
 * Fetches up to `count` items from a cursor-paginated HTTP endpoint. `itemsField` names the array in each
 * page. `lastPage` is undefined only if `count` is 0. Pass `hasMore` on to `Output.list`.
 */
export async function fetchPages<Field extends string, Page extends PageOf<Field>>(
  itemsField: Field,
  count: number,
  fetchPage: (query: { cursor: string; limit: number }) => Promise<{ readonly data: Page }>,
): Promise<{ items: Page[Field][number][]; hasMore: boolean; lastPage: Page | undefined }> {
  const items: Page[Field][number][] = []
  let lastPage: Page | undefined
  while (lastPage?.next !== null && items.length < count) {
    const limit = Math.min(PAGE_SIZE_MAX, count - items.length)
    lastPage = (await fetchPage({ cursor: lastPage?.next ?? '', limit })).data
    items.push(...lastPage[itemsField])
  }
  return { items: items.slice(0, count), hasMore: lastPage?.next !== null, lastPage }
}
