import { scanInBackground } from '../../base/background-scan.ts'
import type { Environment } from '../../base/environment.ts'
import { PageCollector } from '../../base/page-collector.ts'
import type { QueryOf } from '../../endpoint/define-route.ts'
import {
  CURSOR_SCHEMA,
  NEXT_PAGE_SCHEMA,
  nonNegativeInteger,
  pageLimit,
  string,
} from '../../endpoint/json-schemas.ts'

/** Returns the schemas of the query parameters that `selectPage` takes. */
export function searchQuery(pluralNoun: string) {
  return {
    search: string(`Return only ${pluralNoun} whose names contain this text, ignoring case.`, {
      default: '',
      maxLength: 1_000,
    }),
    cursor: CURSOR_SCHEMA,
    limit: pageLimit(`The maximum number of ${pluralNoun} per page.`),
  }
}

/** The schemas of the response fields that `selectPage` provides. */
export const PAGE_FIELDS = {
  total: nonNegativeInteger('The number of matches on all pages.'),
  next: NEXT_PAGE_SCHEMA,
}

/** Returns one page of the sorted names whose entries match a search and `accepts`. Runs in time slices. */
export async function selectNames<Item>(
  environment: Environment,
  byName: ReadonlyMap<string, Item>,
  { search, cursor, limit }: QueryOf<ReturnType<typeof searchQuery>>,
  accepts: (item: Item) => boolean = () => true,
) {
  const collector = new PageCollector({ prefix: '', after: cursor, limit: limit + 1 })
  const text = search.toLowerCase()
  let total = 0
  await scanInBackground(environment, byName, ([name, item]) => {
    if ((text !== '' && !name.toLowerCase().includes(text)) || !accepts(item)) return
    total++
    collector.add(name)
  })
  const names = collector.sortedNames()
  return { names: names.slice(0, limit), total, next: names.length > limit ? names[limit - 1]! : null }
}

/**
 * Returns one page of the items that match a search, sorted by name. Takes the same arguments as
 * `selectNames`.
 */
export async function selectPage<Item>(...parameters: Parameters<typeof selectNames<Item>>) {
  const [, byName] = parameters
  const { names, ...page } = await selectNames(...parameters)
  const items: Item[] = names.flatMap((name) => byName.get(name) ?? [])
  return { items, ...page }
}
