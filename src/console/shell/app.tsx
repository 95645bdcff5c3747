import { Menu, Waves } from 'lucide'
import { useContext, useErrorBoundary, useState } from 'preact/hooks'
import { errorMessage, isOffline } from '../lib/api.ts'
import { useAllowed, useMissingPermission } from '../lib/permissions.ts'
import { href, route } from '../lib/router.ts'
import type { Section } from '../lib/section.ts'
import { isUtc } from '../lib/time-zone.ts'
import { UnusedFeatures, useUnusedFeatures } from '../lib/usage.ts'
import { useGet } from '../lib/use-query.ts'
import { Segmented } from '../ui/fields.tsx'
import { Icon } from '../ui/icon.tsx'
import { Main, Page } from '../ui/layout.tsx'
import { Overlays } from '../ui/overlays.tsx'
import { Loaded, Notice } from '../ui/status.tsx'
import { Time } from '../ui/values.tsx'
import { SearchButton } from './search.tsx'
import { NAVIGATION, SECTIONS } from './sections.ts'
import { Account } from './session-gate.tsx'

/** The whole console: the navigation and the page that the URL selects. */
export function App() {
  const path = href(route.value.segments)
  return (
    <UnusedFeatures.Provider value={useUnusedFeatures()}>
      <div class="app">
        <Sidebar />
        <Main>
          {isOffline.value && (
            <Notice tone="bad" title="Cannot reach the broker">
              The data on this page may be out of date. The console reconnects automatically.
            </Notice>
          )}
          <FenceBanner />
          <CurrentPage key={path} />
          <Overlays />
        </Main>
      </div>
    </UnusedFeatures.Provider>
  )
}

function FenceBanner() {
  const mayRead = useAllowed(['describe', 'cluster'])
  const { data } = useGet('/v1/cluster/fence', mayRead ? {} : null, { refreshMs: 10_000 })
  if (data === undefined || data.since_ms === null) return null
  return (
    <Notice tone="warning" title="This cluster is fenced">
      <p>
        It has rejected writes and run no services since <Time value={data.since_ms} />. Reason: {data.reason}
      </p>
      {data.allows_links && <p>Links and admin changes continue, for a failback.</p>}
      {!data.confirmed && <p>Not all brokers have confirmed the fence, so some may still accept writes.</p>}
    </Notice>
  )
}

function CurrentPage() {
  // Preact calls the callback as a method, and `reportError` throws unless its receiver is the window.
  const [error] = useErrorBoundary((cause) => reportError(cause))
  const [first, ...segments] = route.value.segments
  const section = SECTIONS.find(({ path }) => path === first)
  const [name, ...rest] = segments
  const missing = useMissingPermission((name && section?.pagePermission?.(name, ...rest)) || null)
  if (error)
    return (
      <Page title="This page failed to display">
        <Notice tone="bad">{errorMessage(error)}</Notice>
      </Page>
    )
  if (section === undefined)
    return (
      <Page title="Page not found">
        <a href={href([])}>Go to the overview</a>
      </Page>
    )
  if (missing === null) return <section.View segments={segments} />
  return (
    <Loaded query={{ data: missing }}>
      {() => (
        <Page title="Permission required" parents={[[section.label, href([section.path])]]}>
          <Notice tone="neutral">{missing}</Notice>
        </Page>
      )}
    </Loaded>
  )
}

function Navigation({ onSelect }: { readonly onSelect: () => void }) {
  const unusedFeatures = useContext(UnusedFeatures) ?? []
  const unused = SECTIONS.filter(({ features }) => features?.every((name) => unusedFeatures.includes(name)))
  const isCurrent = ({ path }: Section) => path === route.value.segments[0]
  const link = (section: Section) => (
    <a key={section.path} href={href([section.path])} aria-current={isCurrent(section)} onClick={onSelect}>
      <Icon of={section.icon} />
      {section.label}
    </a>
  )
  return (
    <nav aria-label="Main">
      {NAVIGATION.map(({ heading, sections }) => {
        const shown = sections.filter((section) => !unused.includes(section))
        return (
          <div key={heading}>
            {heading && shown.length > 0 && <p>{heading}</p>}
            {shown.map(link)}
          </div>
        )
      })}
      {unused.length > 0 && (
        // On a new cluster, the list shows what there is to try.
        <details
          open={unused.some(isCurrent) || SECTIONS.every((each) => !each.features || unused.includes(each))}
        >
          <summary>Not in use ({unused.length})</summary>
          {unused.map(link)}
        </details>
      )}
    </nav>
  )
}

function Sidebar() {
  const [isOpen, setOpen] = useState(false)
  return (
    <header class="sidebar" data-open={isOpen}>
      <div class="heading">
        <a class="brand" href={href([])}>
          <Icon of={Waves} />
          Millrace
        </a>
        <button
          type="button"
          class="quiet menu"
          aria-label="Menu"
          aria-expanded={isOpen}
          onClick={() => setOpen(!isOpen)}
        >
          <Icon of={Menu} />
        </button>
      </div>
      <SearchButton />
      <Navigation onSelect={() => setOpen(false)} />
      <Segmented
        label="Time zone"
        options={{ local: 'Local time', utc: 'UTC' }}
        value={isUtc.value ? 'utc' : 'local'}
        onChange={(zone) => {
          isUtc.value = zone === 'utc'
        }}
      />
      <Account />
    </header>
  )
}
