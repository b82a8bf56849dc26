name: Marathon does it differently
description: A client, script or dashboard that works with Marathon does not work with Stadion
body:
  - type: textarea
    id: client
    attributes:
      label: Which client, in which version, and what does it send?
    validations:
      required: true
  - type: textarea
    id: answers
    attributes:
      label: What does Marathon answer, and what does Stadion?
      description: Both with the same request (curl -i)
    validations:
      required: true
  - type: input
    id: version
    attributes:
      label: stadion --version, and the version of Marathon
    validations:
      required: true
