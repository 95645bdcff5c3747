"""Creates a shop in pretix: one event with a ticket on sale (item 1) and one sold out (item 2). Prints an API token."""

from datetime import timedelta

import django

django.setup()

from django.utils.timezone import now
from django_scopes import scopes_disabled
from pretix.base.models import Organizer

with scopes_disabled():
    organizer = Organizer.objects.create(name="Mill", slug="mill")
    event = organizer.events.create(
        name="Open day", slug="open-day", currency="EUR", date_from=now() + timedelta(days=30), live=True
    )
    for name, size in (("Tour", 100), ("Dinner", 0)):
        item = event.items.create(name=name, default_price=0, admission=True)
        event.quotas.create(name=name, size=size).items.add(item)
    team = organizer.teams.create(name="API", all_events=True, all_event_permissions=True)
    print(team.tokens.create(name="test").token)
