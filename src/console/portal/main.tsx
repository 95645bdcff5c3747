import { Webhook } from 'lucide'
import { renderApp } from '../lib/render-app.ts'
import { href, route } from '../lib/router.ts'
import { Icon } from '../ui/icon.tsx'
import { Main, Page } from '../ui/layout.tsx'
import { Overlays } from '../ui/overlays.tsx'
import { Loaded, Notice } from '../ui/status.tsx'
import { Time } from '../ui/values.tsx'
import { EndpointList } from './endpoint-list.tsx'
import { EndpointPage } from './endpoint-page.tsx'
import { IS_EMBEDDED, TOKEN } from './link.ts'
import { isLinkRejected, type Link, usePortal } from './portal-api.ts'
import './portal.css'

/** The application that sends the webhooks. The server adds it to the page. */
const BRANDING: Readonly<Record<'name' | 'logoUrl' | 'url', string | null>> = JSON.parse(
  decodeURIComponent(document.documentElement.dataset['branding']!),
)
const TITLE = BRANDING.name ? `${BRANDING.name} webhooks` : 'Webhooks'

function Portal() {
  const hasAccess = TOKEN !== '' && !isLinkRejected.value
  const query = usePortal<Link>(hasAccess ? ['link'] : null, {}, { refreshMs: null })
  const [view, id] = route.value.segments
  return (
    <div class="portal stack">
      <header class="heading">
        <a class="brand" href={href([])}>
          {BRANDING.logoUrl ? <img src={BRANDING.logoUrl} alt="" /> : <Icon of={Webhook} />}
          {TITLE}
        </a>
        {query.data && (
          <p class="muted small">
            <strong>{query.data.tenant}</strong> · Access ends{' '}
            <Time value={query.data.expires_at} isRelative />
          </p>
        )}
        {BRANDING.url && (
          <a href={BRANDING.url} target="_top">
            Back to {BRANDING.name || 'the application'}
          </a>
        )}
      </header>
      <Main>
        {hasAccess ? (
          <>
            <Loaded query={query}>
              {(link) =>
                view === 'endpoints' && id ? (
                  <EndpointPage key={id} id={id} link={link} />
                ) : (
                  <EndpointList link={link} />
                )
              }
            </Loaded>
            <Overlays />
          </>
        ) : (
          <Page title={TOKEN === '' ? 'You need a link' : 'This link is no longer valid'}>
            <Notice>
              {IS_EMBEDDED
                ? 'Reload this page, or open it again from the application’s menu.'
                : 'Go back to the application that sends you webhooks, and reopen this page from its webhook settings.'}{' '}
              Links expire after a short time, which does not affect your endpoints.
            </Notice>
          </Page>
        )}
      </Main>
    </div>
  )
}

document.title = TITLE
renderApp(<Portal />)
