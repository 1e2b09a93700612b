#!/usr/bin/env python3
"""Lists every call in botocore's description of S3, for the test of the routing table. Needs botocore.

tools/s3-operations.py > Tests/Fixtures/s3-operations.txt
"""

import botocore
import botocore.session

MARKS = {"querystring": "?", "header": ":", "headers": ":"}


def main() -> None:
    service = botocore.session.get_session().get_service_model("s3")
    print(f"# Written by tools/s3-operations.py from botocore {botocore.__version__}.")
    print("# Name, method, target, then ?parameter and :header, with ! where it is required.")
    for name in service.operation_names:
        operation = service.operation_model(name)
        words = [name, operation.http["method"], operation.http["requestUri"]]
        shape = operation.input_shape
        for member, part in shape.members.items() if shape else []:
            mark = MARKS.get(part.serialization.get("location"))
            if mark:
                field = part.serialization["name"]
                required = "!" if member in shape.required_members else ""
                words.append(mark + (field if mark == "?" else field.lower()) + required)
        print(*words)


if __name__ == "__main__":
    main()
