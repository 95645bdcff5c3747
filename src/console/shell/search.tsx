import { Search } from 'lucide'
import { useEffect, useState } from 'preact/hooks'
import { isAllowed } from '../lib/permissions.ts'
import { href } from '../lib/router.ts'
import { useQuery } from '../lib/use-query.ts'
import { Icon } from '../ui/icon.tsx'
import { closeDialog, openDialog } from '../ui/overlays.tsx'
import { SECTIONS } from './sections.ts'

const RESULTS_PER_SECTION = 5

function openSearch(): void {
  openDialog({ title: 'Search', content: <SearchForm /> })
}

/** The button for the search over all pages and resource names. `/` and Ctrl+K also open the search. */
export function SearchButton() {
  useEffect(() => {
    function onKey(event: KeyboardEvent): void {
      const isTyping = (event.target as Element).matches('input, textarea, select')
      const isShortcut = event.ctrlKey || event.metaKey ? event.key === 'k' : event.key === '/' && !isTyping
      if (!isShortcut || document.querySelector('dialog')) return
      event.preventDefault()
      openSearch()
    }
    addEventListener('keydown', onKey)
    return () => removeEventListener('keydown', onKey)
  }, [])
  return (
    <button type="button" class="search" aria-keyshortcuts="/ Control+K" onClick={openSearch}>
      <Icon of={Search} />
      Jump to…<kbd>/</kbd>
    </button>
  )
}

async function findResources(sections: typeof SECTIONS, text: string, signal: AbortSignal) {
  const results = sections.map(async ({ search, path, label, icon }) => {
    // A section whose search fails contributes no results.
    const names = (await search?.(text, signal).catch(() => [])) ?? []
    return names
      .slice(0, RESULTS_PER_SECTION)
      .map((name) => ({ name, kind: label, icon, url: href([path, name]) }))
  })
  return { data: (await Promise.all(results)).flat() }
}

function SearchForm() {
  const [text, setText] = useState('')
  const sections = SECTIONS.filter(({ searchPermission }) => !searchPermission || isAllowed(searchPermission))
  const { data } = useQuery(
    text ? [text, sections.length] : null,
    (signal) => findResources(sections, text, signal),
    {
      refreshMs: null,
      debounceMs: 150,
    },
  )
  const pages = SECTIONS.filter(({ label }) => label.toLowerCase().includes(text.toLowerCase()))
  const results = [
    ...pages.map(({ label, icon, path }) => ({ name: label, kind: 'Page', icon, url: href([path]) })),
    ...(data ?? []),
  ]
  return (
    <form
      class="search-results"
      onKeyDown={moveFocus}
      onSubmit={(event) => {
        event.preventDefault()
        event.currentTarget.querySelector('a')?.click()
      }}
    >
      <input
        type="text"
        aria-label="Name"
        placeholder="Topic, group, webhook, schedule or page"
        value={text}
        onInput={(event) => setText(event.currentTarget.value)}
      />
      {results.map(({ name, kind, icon, url }) => (
        <a key={url} href={url} onClick={closeDialog}>
          <Icon of={icon} />
          {name}
          <span class="muted small">{kind}</span>
        </a>
      ))}
      {results.length === 0 && (
        <p class="muted">
          {data ? 'No names match. To find a record by key or content, open its topic.' : 'Searching…'}
        </p>
      )}
    </form>
  )
}

function moveFocus(event: KeyboardEvent): void {
  const { nextElementSibling, previousElementSibling } = event.target as Element
  const target = { ArrowDown: nextElementSibling, ArrowUp: previousElementSibling }[event.key]
  if (!(target instanceof HTMLElement)) return
  event.preventDefault()
  target.focus()
}
