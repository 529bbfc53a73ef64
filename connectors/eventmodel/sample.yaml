# The model of an event store: which commands there are, when they are accepted, which events they lead to, and what events
# do to the read model, a table with one row for each customer.
#
#   sluice events test FILE      checks this file and runs the tests at its end
#
# Strings in double quotes are CEL expressions (https://cel.dev). They can use
#   data       the data of the command or the event
#   state      the row of the customer; columns that are not set are null
#   metadata   what was sent beside the data: who, from where
#   id         the customer's id          version   how many events there are
# and in commands also
#   exists     whether there is a row     now       the time of the command

customer:
  # Personal data in events can be encrypted, and erased permanently when a customer asks to be forgotten. That needs a
  # master key in the connector's events.personal.secret.
  # personal: [name, email, old_email, new_email]

  commands:
    CreateCustomer:
      schema: # JSON Schema: what the data of the command has to look like
        type: object
        required: [name, email]
        properties:
          name: {type: string, minLength: 1}
          email: {type: string, format: email}
          city: {type: string}
      rules: # each must be true; the first that fails returns its message
        - {check: "!exists", message: "the customer is there already"}
      events: "[{'type': 'CustomerCreated', 'data': data}]"

    ChangeAddress:
      schema:
        type: object
        required: [city, reason]
        properties:
          city: {type: string, minLength: 1}
          reason: {type: string}
      rules:
        - {check: "exists", message: "no such customer"}
        - {check: "data.city != state.city", message: "the customer lives there already"}
      events: "[{'type': 'CustomerAddressChanged', 'data': {'old_city': state.city, 'new_city': data.city, 'change_reason': data.reason}}]"

    UpdateEmail:
      schema: {type: object, required: [email], properties: {email: {type: string, format: email}}}
      rules:
        - {check: "exists", message: "no such customer"}
      # No event if nothing changes: the command is accepted, and nothing is kept.
      events: "data.email == state.email ? [] : [{'type': 'CustomerEmailUpdated', 'data': {'old_email': state.email, 'new_email': data.email}}]"

    DeleteCustomer:
      rules:
        - {check: "exists", message: "no such customer"}
      events: "[{'type': 'CustomerDeleted'}]"

  # What an event does to the row. Columns that it does not name stay as they are. ?'city' is set only where data has a city.
  # Every row also has aggregate_id, version, first_event_at and last_event_at.
  events:
    CustomerCreated: {set: "{'name': data.name, 'email': data.email, ?'city': data.?city}"}
    CustomerAddressChanged: {set: "{'city': data.new_city}"}
    CustomerEmailUpdated: {set: "{'email': data.new_email}"}
    CustomerDeleted: {delete: true}

  # Given these events, when this command comes, then these events follow, or this refusal. state is the row afterwards.
  tests:
    - name: a customer is created
      when: {CreateCustomer: {name: Ana, email: ana@example.org}}
      then: [{CustomerCreated: {name: Ana, email: ana@example.org}}]
      state: {name: Ana, city: null}

    - name: a customer is created once
      given: [{CustomerCreated: {name: Ana, email: ana@example.org}}]
      when: {CreateCustomer: {name: Ana, email: ana@example.org}}
      then: the customer is there already

    - name: a customer moves
      given: [{CustomerCreated: {name: Ana, email: ana@example.org, city: Lisbon}}]
      when: {ChangeAddress: {city: Porto, reason: a new job}}
      then: [{CustomerAddressChanged: {old_city: Lisbon, new_city: Porto, change_reason: a new job}}]
      state: {name: Ana, city: Porto}

    - name: nobody moves to where they live
      given: [{CustomerCreated: {name: Ana, email: ana@example.org, city: Lisbon}}]
      when: {ChangeAddress: {city: Lisbon, reason: a mistake}}
      then: the customer lives there already

    - name: an address that stays is no event
      given: [{CustomerCreated: {name: Ana, email: ana@example.org}}]
      when: {UpdateEmail: {email: ana@example.org}}
      then: []

    - name: who has left can come back
      given:
        - {CustomerCreated: {name: Ana, email: ana@example.org, city: Lisbon}}
        - {CustomerDeleted: {}}
      when: {CreateCustomer: {name: Ana, email: ana@example.com}}
      then: [{CustomerCreated: {name: Ana, email: ana@example.com}}]
      state: {email: ana@example.com, city: null}
